//! Entry point of `klamm`.

use klamm_allocator as _;

fn main() {
    // Read here, so that a new commit does not recompile the library.
    klamm::cli::main(option_env!("KLAMM_COMMIT").filter(|commit| !commit.is_empty()))
}
