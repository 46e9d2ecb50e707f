//! Which object of an apply was refused. A `Status` of Kubernetes has no place for that: it names
//! no namespace, and a webhook's names no object.

use std::cell::Cell;

tokio::task_local! {
    static INDEX: Cell<Option<usize>>;
}

/// Does an apply, and also gives the index of the object that it refused.
pub(crate) async fn of<T>(work: impl Future<Output = T>) -> (T, Option<usize>) {
    let work = Box::pin(work);
    let noted = async move { (work.await, INDEX.with(Cell::get)) };
    INDEX.scope(Cell::new(None), noted).await
}

pub(super) fn note(index: usize) {
    let _ = INDEX.try_with(|noted| noted.set(Some(index)));
}
