//! Entry point of `klamm`.

fn main() {
    klamm_allocator::enable_purging();

    // Read here, so that a new commit does not recompile the library.
    klamm::cli::main(option_env!("KLAMM_COMMIT").filter(|commit| !commit.is_empty()))
}
