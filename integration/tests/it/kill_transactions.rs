//! Transactions while the broker and clients are killed. Producers write to several partitions and commit offsets, with
//! transactions V1 and V2. Consumers must see each transaction completely or not at all, in accordance with what its
//! producer was told.
//!
//! `KLAMM_TRANSACTION_SECONDS=N` sets the duration. `KLAMM_SEED=N` repeats the random choices of a run, though not their
//! exact timing.

use std::time::{Duration, Instant};

use integration::cluster::client::Routes;
use integration::cluster::excuses::Excuses;
use integration::report;
use integration::transactions::{PARTITIONS, TIMEOUT, TOPIC, Work, seconds, seed, under_transactions};
use integration::{Klamm, until};

const PATIENCE: Duration = Duration::from_secs(120);

#[test]
fn transactions_are_atomic() {
    let mut broker = Klamm::spawn(&["--topic", &format!("{TOPIC}:{PARTITIONS}")]);
    let routes = Routes::new(vec![broker.bootstrap().to_owned()]).with_answer_timeout(PATIENCE);
    let work = Work {
        routes,
        resends: false,
        excuses: Excuses::default(),
        timeout: TIMEOUT,
        has_kafka: false,
        pace: Duration::ZERO,
        seed: seed(),
    };
    let (length, seed) = (seconds(10), work.seed);
    let mut kills = 0;
    let counts = under_transactions(work, |progress, random| {
        let since = Instant::now();
        while since.elapsed() < length {
            let target = progress.ended() + 1 + random.below(150);
            until("transactions", PATIENCE, || (progress.ended() >= target).then_some(()));
            broker.kill9();
            broker.restart();
            kills += 1;
        }
    });
    // A closed standard error is no reason to fail.
    report(&format!("{counts:?}, {kills} kills (seed {seed}): all transactions were atomic"));
}
