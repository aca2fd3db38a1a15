//! Simulations of one job on many nodes, judged by the processes on each node and by the messages
//! that a recipient has got.
//!
//! `forms` compares such a job with the same job in a file on each node. `scenarios` has the cases
//! in which the two rightly differ, and `remedies` runs the commands that the cluster recommends.
//! `undone` has the work that is left after a kill, or when a host is rebuilt.
//! `lost_nodes` has what a recipient and an outside monitor hear about nodes that are gone.

mod forms;
mod lost_nodes;
mod remedies;
mod scenarios;
mod undone;
