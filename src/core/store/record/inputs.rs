//! What the runs of a fire get beside the definition of their job.

use std::sync::Arc;

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, Printed};
use bellwether_base::time::Wall;

use crate::job::fields::params::{NAME_MAX_BYTES, PARAMS_MAX, VALUES_MAX_BYTES};
use crate::job::fields::value::Texts;

/// The inputs of a fire. Its retries and reruns have the same ones.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Inputs {
    /// The value of each parameter; `None` if the job has none.
    params: Option<Arc<Texts>>,
    /// The due time of the parent job that the fire follows.
    pub parent_due: Option<Wall>,
}

impl Inputs {
    /// The inputs with these values of parameters, which the job has checked.
    pub fn new(params: Texts, parent_due: Option<Wall>) -> Self {
        Self { params: (!params.is_empty()).then(|| params.into()), parent_due }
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

    /// Uses the memory of `other` if that has the same values, as the last fire mostly has.
    pub(in crate::store) fn share_with(&mut self, other: &Self) {
        if self.params == other.params {
            self.params.clone_from(&other.params);
        }
    }
}

impl Codec for Inputs {
    fn encode(&self, out: &mut Encoder) {
        out.list(self.params().iter(), |out, (name, value)| {
            out.put(name).put(value);
        });
        out.put(&self.parent_due);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let (params, parent_due): (Vec<(String, String)>, _) = input.get()?;
        let bytes: usize = params.iter().map(|(_, value)| value.len()).sum();
        let is_valid = params.len() <= PARAMS_MAX
            && bytes <= VALUES_MAX_BYTES
            && params.iter().all(|(name, _)| name.len() <= NAME_MAX_BYTES)
            && params.is_sorted_by(|one, next| one.0 < next.0);
        let inputs = Self::new(params.into_iter().collect(), parent_due);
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
