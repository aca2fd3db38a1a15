//! The masks of former versions. A replayed record must give the line of the audit log that it gave
//! when it was written. Their results must never change.

use std::ops::Range;

use crate::fields::config::{HEADERS, URL};
use crate::fields::process::Executor;
use crate::fields::url::{ENDS, host_and_port, is_port, password_in};
use crate::fields::value::MASK;
use crate::spec::Spec;

pub(crate) fn by_key(spec: &Spec) -> Spec {
    let mut shown = spec.with_masked_values();
    mask_password(&mut shown, password);
    shown
}

pub(crate) fn by_executor(spec: &Spec) -> Spec {
    let executor_config = spec.executor_config.clone();
    let mut shown = Spec { executor_config, ..spec.with_masked_values() };
    if spec.executor == Executor::Http {
        if let Some(headers) = shown.executor_config.get_mut(HEADERS) {
            *headers = MASK.into();
        }
        mask_password(&mut shown, well_formed_password);
    }
    shown
}

fn mask_password(spec: &mut Spec, find: fn(&str) -> Option<Range<usize>>) {
    if let Some(url) = spec.executor_config.get_mut(URL)
        && let Some(password) = find(url)
    {
        url.replace_range(password, MASK);
    }
}

fn password(url: &str) -> Option<Range<usize>> {
    let start = match url.split_once("://") {
        Some((scheme, _)) if !scheme.contains([':', '/', '@']) => scheme.len() + "://".len(),
        Some(_) | None => 0,
    };
    let rest = url[start..].trim_end();
    let authority = rest.split(ENDS).next()?;
    let (_, port) = host_and_port(authority.rsplit('@').next()?);
    let searched = if port.is_none_or(is_port) { authority } else { rest };
    let found = password_in(searched.rsplit_once('@')?.0)?;
    Some(start + found.start..start + found.end)
}

fn well_formed_password(url: &str) -> Option<Range<usize>> {
    let start = url.find("://")? + "://".len();
    let authority = url[start..].split(ENDS).next()?;
    let (credentials, _) = authority.rsplit_once('@')?;
    Some(start + credentials.find(':')? + 1..start + credentials.len())
}
