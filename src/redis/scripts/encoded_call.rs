//! Encodes calls as a script's `ARGV`, which `base.lua` describes.

use std::ops::Range;

use serde_json::Value;

#[derive(Debug)]
pub(in crate::redis) struct EncodedCall {
    text: Vec<u8>,
    /// Where `text` has each argument, as `"name":value`.
    members: Vec<Range<usize>>,
    attachment: Vec<u8>,
}

impl EncodedCall {
    pub(in crate::redis) fn new<'a>(
        arguments: impl Iterator<Item = (&'a String, &'a Value)>,
        attachment: &[u8],
    ) -> serde_json::Result<Self> {
        let mut text = Vec::with_capacity(512);
        let mut members = Vec::with_capacity(arguments.size_hint().0);
        for (name, value) in arguments {
            let start = text.len();
            serde_json::to_writer(&mut text, name)?;
            text.push(b':');
            serde_json::to_writer(&mut text, value)?;
            members.push(start..text.len());
        }
        Ok(Self { text, members, attachment: attachment.to_vec() })
    }

    pub(in crate::redis) fn bytes(&self) -> usize {
        self.text.len() + self.attachment.len()
    }

    /// Returns the `ARGV` of this call alone.
    pub(in crate::redis) fn alone(self) -> [Vec<u8>; 2] {
        [object(self.members()), self.attachment]
    }

    /// Returns the `ARGV` of a batch, in which Lua decodes the arguments that all calls share only once.
    pub(in crate::redis) fn together(calls: &[&Self]) -> Vec<Vec<u8>> {
        let mut shared: Vec<&[u8]> = if let [first, _, ..] = calls { first.members().collect() } else { Vec::new() };
        shared.retain(|member| calls.iter().all(|call| call.members().any(|own| own == *member)));
        let mut argv = Vec::with_capacity(2 * calls.len() + 1);
        for call in calls {
            argv.push(object(call.members().filter(|member| !shared.contains(member))));
            argv.push(call.attachment.clone());
        }
        if calls.len() > 1 {
            argv.push(object(shared));
        }
        argv
    }

    fn members(&self) -> impl Iterator<Item = &[u8]> {
        self.members.iter().map(|range| &self.text[range.clone()])
    }
}

fn object<'a>(members: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let joined = members.into_iter().collect::<Vec<_>>().join(&b',');
    [&b"{"[..], &joined, b"}"].concat()
}
