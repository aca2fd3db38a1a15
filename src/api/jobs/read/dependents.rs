//! Writes the object of a job with very many children in steps.
//!
//! `dependent_jobs` is sorted by name, but the state has the children in order of id. Each step
//! sorts a batch of names, and the batches are merged while the array is written.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::rc::Rc;

use bellwether_json::compact::pairs;
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Job, JobCursor};

use crate::ApiView;

/// How many names are sorted or written at once.
const BATCH: usize = 1_000;
/// No name of a job contains this.
const SEPARATOR: &str = "\n";

/// What is left to write of the object of a parent job.
#[derive(Debug)]
pub(crate) struct ParentObject {
    parent: Rc<str>,
    /// The object before and after the names.
    head: Vec<u8>,
    tail: Vec<u8>,
    /// The scan that puts the children into batches.
    cursor: JobCursor,
    /// The first name of each batch, and its other names in descending order. Those are one string,
    /// so that little must be freed if the client goes away.
    batches: BinaryHeap<Reverse<(String, String)>>,
}

impl ParentObject {
    /// `object` is the compact JSON of `job`, in which `dependent_jobs` is empty or left out.
    pub(crate) fn new(job: &Job, mut object: Vec<u8>) -> Self {
        let mut end = 0;
        let mut bracket = None;
        for (key, value) in pairs(&object) {
            end += r#","":"#.len() + key.len() + value.len();
            if key == b"dependent_jobs" {
                bracket = Some(end - 1);
                break;
            }
        }
        Self {
            parent: Rc::clone(&job.name),
            tail: object.split_off(bracket.unwrap_or(0)),
            head: object,
            cursor: if bracket.is_some() { JobCursor::START } else { JobCursor::default() },
            batches: BinaryHeap::new(),
        }
    }

    /// Sorts or appends one batch of names. Returns whether the object is complete.
    pub(crate) fn write(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
        out: &mut Vec<u8>,
    ) -> bool {
        budget.spend(BATCH);
        out.append(&mut self.head);
        if !self.cursor.is_done() {
            let parent = &self.parent;
            let cursor = &mut self.cursor;
            let next = |_| cursor.next_in(|from| view.state.children_from(parent, from).next());
            let children = (0..BATCH).map_while(next).filter(|job| view.scope.contains(job));
            let mut names: Vec<&str> = children.map(|job| &*job.name).collect();
            names.sort_unstable_by_key(|name| Reverse(*name));
            self.push(names.join(SEPARATOR));
            return false;
        }
        for _ in 0..BATCH {
            let Some(Reverse((name, rest))) = self.batches.pop() else {
                out.append(&mut self.tail);
                return true;
            };
            self.push(rest);
            let next = self.batches.peek().map(|Reverse((next, _))| next);
            // A child that was deleted and created again may be in two batches.
            if next != Some(&name) {
                name.write_json(out);
                if next.is_some() {
                    out.push(b',');
                }
            }
        }
        false
    }

    fn push(&mut self, mut batch: String) {
        if !batch.is_empty() {
            let first = batch.split_off(batch.rfind(SEPARATOR).map_or(0, |at| at + 1));
            batch.pop();
            self.batches.push(Reverse((first, batch)));
        }
    }
}
