//! Reads the replies of scripts.

use std::{collections::HashMap, str::FromStr, vec};

use redis::Value;

use crate::adapter::{AdapterError, AdapterResult};

/// The fields of a record, as text.
pub(in crate::redis) type Fields = HashMap<String, String>;

/// How a script ended.
#[derive(Debug)]
pub(in crate::redis) enum Outcome {
    /// The script succeeded. The rest of the reply is its result.
    Done(Answer),
    /// The shard's copy of this server's record is missing or outdated.
    Stale(String),
    /// The script needs to know how many rooms this server has in other shards. The number is those in this one.
    Counts(String, u32),
    /// No room in this shard matches the request.
    Nothing,
}

/// The parts of a reply, to be read in order.
#[derive(Debug)]
pub(in crate::redis) struct Answer(vec::IntoIter<Value>);

fn damaged<T>(problem: &str) -> AdapterResult<T> {
    Err(AdapterError::Damaged(format!("a reply of Redis {problem}")))
}

/// Parses a script's reply. Returns an error if the script rejected the call.
pub(in crate::redis) fn outcome(reply: Value) -> AdapterResult<Outcome> {
    let mut answer = Answer::new(reply)?;
    match answer.text()?.as_str() {
        "OK" => Ok(Outcome::Done(answer)),
        "STALE" => Ok(Outcome::Stale(answer.text()?)),
        "COUNTS" => Ok(Outcome::Counts(answer.text()?, answer.number()?)),
        "NONE" => Ok(Outcome::Nothing),
        "FENCED" => Err(AdapterError::Fenced { present: crate::model::Epoch(answer.number()?) }),
        "REJECTED" => match serde_json::from_str(&answer.text()?) {
            Ok(rejection) => Err(AdapterError::Rejected(rejection)),
            Err(error) => damaged(&format!("is not a rejection: {error}")),
        },
        other => damaged(&format!("begins with {other:?}")),
    }
}

impl Outcome {
    /// Returns the result of `Done`, or an error that names `script` for any other outcome.
    pub(in crate::redis) fn done(self, script: &str) -> AdapterResult<Answer> {
        match self {
            Self::Done(answer) => Ok(answer),
            other => Err(AdapterError::Damaged(format!("{script} gave an unexpected reply: {other:?}"))),
        }
    }
}

impl Answer {
    fn new(reply: Value) -> AdapterResult<Self> {
        match reply {
            Value::Array(parts) => Ok(Self(parts.into_iter())),
            other => damaged(&format!("is not a list: {other:?}")),
        }
    }

    fn next(&mut self) -> AdapterResult<Value> {
        self.0.next().map_or_else(|| damaged("is too short"), Ok)
    }

    /// Reads the next element of the reply as bytes; `None` if it is nil.
    pub(in crate::redis) fn bytes(&mut self) -> AdapterResult<Option<Vec<u8>>> {
        // If the last part of a list is nil, Redis leaves it out.
        match self.0.next() {
            None | Some(Value::Nil | Value::Boolean(false)) => Ok(None),
            Some(Value::BulkString(bytes)) => Ok(Some(bytes)),
            Some(Value::SimpleString(text)) => Ok(Some(text.into_bytes())),
            Some(Value::Okay) => Ok(Some(b"OK".to_vec())),
            Some(other) => damaged(&format!("has {other:?} instead of a text")),
        }
    }

    pub(in crate::redis) fn text(&mut self) -> AdapterResult<String> {
        match self.bytes()?.map(String::from_utf8) {
            Some(Ok(text)) => Ok(text),
            _ => damaged("lacks a text"),
        }
    }

    pub(in crate::redis) fn number<T: FromStr>(&mut self) -> AdapterResult<T> {
        let text = self.text()?;
        text.parse().or_else(|_| damaged(&format!("has {text:?} instead of a number")))
    }

    /// Reads the next part as a nested list.
    pub(in crate::redis) fn list(&mut self) -> AdapterResult<Self> {
        Self::new(self.next()?)
    }

    pub(in crate::redis) fn texts(&mut self) -> AdapterResult<Vec<String>> {
        self.list()?.each(Self::text)
    }

    /// Reads the next element of the reply as a record's fields, given as JSON or as a list; empty if there is no record.
    pub(in crate::redis) fn fields(&mut self) -> AdapterResult<Fields> {
        let texts = match self.next()? {
            Value::BulkString(json) => {
                return serde_json::from_slice(&json).or_else(|error| damaged(&format!("has a bad record: {error}")));
            }
            list => Self::new(list)?.each(Self::text)?,
        };
        Ok(texts.as_chunks().0.iter().map(|[name, value]| (name.clone(), value.clone())).collect())
    }

    /// Calls `read` until all parts are consumed.
    pub(in crate::redis) fn each<T>(mut self, read: impl Fn(&mut Self) -> AdapterResult<T>) -> AdapterResult<Vec<T>> {
        let mut all = Vec::with_capacity(self.0.len());
        while !self.0.as_slice().is_empty() {
            all.push(read(&mut self)?);
        }
        Ok(all)
    }
}

/// Returns the field `name`, or an error if it is missing.
pub(in crate::redis) fn field<'a>(fields: &'a Fields, name: &str) -> AdapterResult<&'a str> {
    fields.get(name).map_or_else(|| damaged(&format!("lacks the field {name}")), |text| Ok(text.as_str()))
}

/// Parses the field `name`. Fails if it is missing.
pub(in crate::redis) fn parsed<T: FromStr>(fields: &Fields, name: &str) -> AdapterResult<T> {
    let text = field(fields, name)?;
    text.parse().or_else(|_| damaged(&format!("has a bad field {name}: {text:?}")))
}

/// Parses the field `name`. Returns `None` if it is missing.
pub(super) fn optional<T: FromStr>(fields: &Fields, name: &str) -> AdapterResult<Option<T>> {
    fields.contains_key(name).then(|| parsed(fields, name)).transpose()
}
