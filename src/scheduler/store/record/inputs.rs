//! What the runs of a fire get beside the definition of their job.

use std::sync::Arc;

use bellwether_base::codec::{
    Codec, DecodeError, Decoded, Decoder, Encoder, Printed, fields, newtype,
};
use bellwether_base::ident::NodeId;
use bellwether_base::time::Wall;
use bellwether_job::fields::params::{NAME_MAX_BYTES, PARAMS_MAX, VALUES_MAX_BYTES};
use bellwether_job::fields::value::Texts;

use super::added::Added;
use super::step::{FirstDecision, Step};

/// The inputs of a fire. Its retries and reruns have the same ones.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Inputs {
    /// The value of each parameter; `None` if the job has none.
    params: Option<Arc<Texts>>,
    /// The due time of the parent job that the fire follows.
    pub parent_due: Option<Wall>,
    /// What the fire repeats. The reruns of schemas before 10 do not say.
    repeats: Option<Box<Repeat>>,
    /// Whether a user has given the parameters other values than scheduled runs get, so that the
    /// fire does not do the work of the schedule. Always false in schemas before 10.
    pub is_other_work: bool,
    /// The results of the parent job. Schemas before 14 do not have them.
    pub(in crate::store) step: Option<Box<Step>>,
}

/// What a rerun repeats, and why.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Repeat {
    /// The fire or the skip that has first decided the due time.
    pub original: FirstDecision,
    /// Whether the leader catches up what a node has missed. Otherwise a user has asked.
    pub is_node_catchup: bool,
    /// The hosts of the due time that were rebuilt since. Schemas before 14 do not have them.
    pub successors: Successors,
}

fields!(Repeat { original, is_node_catchup as "node_catchup", successors: Added });

/// Nodes in ascending order, each with the node that has taken its name. The history of a job knows
/// no names, so it needs these to tell whose result a rerun replaces.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Successors(pub(in crate::store) Vec<(NodeId, NodeId)>);

newtype!(Successors);

impl Successors {
    /// No host was rebuilt.
    pub const NONE: &Self = &Self(Vec::new());

    /// The node that does the work of `node` now.
    pub(in crate::store) fn of(&self, node: NodeId) -> NodeId {
        match self.0.binary_search_by_key(&node, |(former, _)| *former) {
            Ok(at) => self.0[at].1,
            Err(_) => node,
        }
    }
}

impl Inputs {
    /// The inputs with these values of parameters, which the job has checked.
    pub fn new(params: Texts, parent_due: Option<Wall>) -> Self {
        let params = (!params.is_empty()).then(|| params.into());
        Self { params, parent_due, ..Self::default() }
    }

    /// These inputs for a rerun.
    pub fn repeating(self, repeat: Repeat) -> Self {
        Self { repeats: Some(Box::new(repeat)), ..self }
    }

    /// What the fire repeats, if it is a rerun that says so.
    pub fn repeats(&self) -> Option<&Repeat> {
        self.repeats.as_deref()
    }

    /// These inputs for a fire that follows `step`.
    pub fn following(self, step: Option<Step>) -> Self {
        Self { step: step.map(Box::new), ..self }
    }

    /// The results of the parent job that the fire follows.
    pub fn step(&self) -> Option<&Step> {
        self.step.as_deref()
    }

    /// Whether they have a field of [`Feature::Steps`](bellwether_job::Feature).
    pub(super) fn needs_steps(&self) -> bool {
        self.step.is_some() || self.repeats().is_some_and(|it| it.successors != *Successors::NONE)
    }

    /// Whether there is no input, as for most fires.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The value of each parameter.
    pub fn params(&self) -> &Texts {
        static NONE: Texts = Texts::new();
        self.params.as_deref().unwrap_or(&NONE)
    }

    /// Shares the memory of the values with `other` if they are equal, as they usually are for
    /// consecutive fires.
    pub(in crate::store) fn share_with(&mut self, other: &Self) {
        if self.params == other.params {
            self.params.clone_from(&other.params);
        }
    }
}

impl Codec for Inputs {
    fn encode(&self, out: &mut Encoder) {
        // The list is short, so the first byte of its length cannot be the marker of `Added`.
        Added::encode(&self.is_other_work, out);
        out.list(self.params().iter(), |out, (name, value)| {
            out.put(name).put(value);
        });
        Added::encode(&self.repeats, out);
        out.put(&self.parent_due);
        Added::encode(&self.step, out);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let is_other_work = Added::decode(input)?;
        let params: Vec<(String, String)> = input.get()?;
        let repeats = Added::decode(input)?;
        let parent_due = input.get()?;
        let step = Added::decode(input)?;
        let bytes: usize = params.iter().map(|(_, value)| value.len()).sum();
        let is_valid = params.len() <= PARAMS_MAX
            && bytes <= VALUES_MAX_BYTES
            && params.iter().all(|(name, _)| name.len() <= NAME_MAX_BYTES)
            && params.is_sorted_by(|one, next| one.0 < next.0);
        let plain = Self::new(params.into_iter().collect(), parent_due);
        let inputs = Self { repeats, is_other_work, step, ..plain };
        if is_valid && !inputs.is_empty() {
            Ok(inputs)
        } else {
            Err(DecodeError::Invalid("list of parameters"))
        }
    }

    fn show(&self) -> Printed {
        let mut fields = Vec::new();
        for (name, value) in self.params() {
            fields.push((format!("params.{name}"), value.show()));
        }
        fields.extend(self.parent_due.map(|due| ("parent_due".to_owned(), due.show())));
        fields.extend(self.repeats().map(|repeat| ("repeats".to_owned(), repeat.show())));
        fields.extend(self.step().map(|step| ("step".to_owned(), step.show())));
        if self.is_other_work {
            fields.push(("other_work".to_owned(), true.show()));
        }
        Printed::Fields(fields)
    }
}

/// Encodes nothing if there are no inputs, so that such a claim is as in schema 1. A claim is
/// always the last part of a record.
pub(super) enum IfAny {}

impl IfAny {
    pub(super) fn encode(inputs: &Inputs, out: &mut Encoder) {
        if !inputs.is_empty() {
            out.put(inputs);
        }
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Decoded<Inputs> {
        if input.remaining() == 0 { Ok(Inputs::default()) } else { input.get() }
    }
}
