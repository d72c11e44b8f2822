//! What holds commits back in the queue, and what must not.

use std::sync::mpsc;
use std::time::Duration;

use super::*;

/// Only a deadlock takes this long.
const PATIENCE: Duration = Duration::from_secs(20);

/// A store whose writer thread has finished the writes from opening it, so it picks up later ones only when it is woken.
fn idle(directory: &Path) -> Store {
    let store = open(directory).unwrap();
    while store.shared.writer.is_writing() {
        std::thread::yield_now();
    }
    store
}

fn completes(wait: impl FnOnce() -> Result<(), StorageError> + Send + 'static) -> bool {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || sender.send(wait()));
    receiver.recv_timeout(PATIENCE).is_ok_and(|result| result.is_ok())
}

#[test]
fn an_open_group_does_not_hold_back_a_blocking_commit() {
    let directory = tempfile::tempdir().unwrap();
    let store = idle(directory.path());
    let _group = store.group_commit();
    assert!(completes(move || store.commit_blocking(Ops::new(), Durability::Process)));
}

#[tokio::test]
async fn a_blocking_commit_follows_the_round_of_one_group_while_another_is_open() {
    let directory = tempfile::tempdir().unwrap();
    let store = idle(directory.path());
    let (mut first, _second) = (store.group_commit(), store.group_commit());
    let (same, (sender, receiver)) = (store.clone(), oneshot::channel());
    store.commit_then(Ops::new(), Durability::Process, move |_| {
        assert!(sender.send(same.start_blocking_commit(Ops::new(), Durability::Process)).is_ok());
    });
    std::future::poll_fn(|task| first.poll_write(task)).await;
    assert!(completes(receiver.await.unwrap()));
}

#[tokio::test]
async fn a_pause_holds_back_groups_and_blocking_commits() {
    let directory = tempfile::tempdir().unwrap();
    let store = idle(directory.path());
    let pause = store.pause_writes();
    let (mut group, (sender, receiver)) = (store.group_commit(), mpsc::channel());
    store.commit_then(Ops::new(), Durability::Process, move |result| sender.send(result).unwrap());
    let wait = store.start_blocking_commit(Ops::new(), Durability::Process);
    std::future::poll_fn(|task| group.poll_write(task)).await;
    assert!(receiver.try_recv().is_err() && !store.shared.writer.is_writing());
    drop(pause);
    assert!(completes(wait));
    receiver.try_recv().unwrap().unwrap();
}
