//! Each decoder's corpus is a text file with one input per line, escaped like a Rust byte string.

use std::{fs, path::Path};

/// Reads a decoder's corpus.
pub(crate) fn read(decoder: &str) -> Vec<Vec<u8>> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/decoders/corpus/{decoder}.txt"));
    fs::read_to_string(file).unwrap_or_default().lines().map(unescape).collect()
}

fn unescape(line: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut rest = line.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'\\' => match rest.next().expect("something is escaped") {
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'x' => {
                    let digits = [rest.next(), rest.next()].map(|digit| digit.expect("two digits"));
                    let digits = std::str::from_utf8(&digits).expect("digits");
                    u8::from_str_radix(digits, 16).expect("hexadecimal")
                }
                other => other,
            },
            other => other,
        });
    }
    bytes
}
