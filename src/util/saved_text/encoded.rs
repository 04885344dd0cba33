//! Extracts encoded keys from text that editors, shells or env files may have mangled.

use base64::{
    Engine,
    alphabet::STANDARD,
    engine::{GeneralPurpose, general_purpose::NO_PAD},
};

const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, NO_PAD.with_decode_allow_trailing_bits(true));

/// Decodes the first PEM block, even if its line breaks were changed or removed.
pub(crate) fn first_pem_block(text: &str) -> Option<Vec<u8>> {
    let (_label, rest) = text.split_once("-----BEGIN")?.1.split_once("-----")?;
    let is_header = |line: &str| line.contains(':');
    let body = rest.split_once("-----END")?.0.lines().filter(|line| !is_header(line));
    base64(&body.flat_map(str::chars).filter(|c| is_base64(*c)).collect::<String>())
}

/// Decodes every sequence of base64 or hexadecimal digits in `text`. A sequence may span lines.
pub(crate) fn encoded_values(text: &str) -> Vec<Vec<u8>> {
    let joined: String = text.split_whitespace().collect();
    let runs = [joined.as_str(), text].into_iter().flat_map(|text| text.split(|c| !is_base64(c)));
    runs.flat_map(|run| [base64(run), hex(run)]).flatten().collect()
}

/// Decodes the base64 and hex digits in `text` from every possible alignment. Even if a key has lost characters, its
/// intact parts appear in one of the results.
pub(crate) fn encoded_fragments(text: &str) -> Vec<Vec<u8>> {
    let aligned = |digits: String, group: usize| {
        (0..group).filter_map(move |skip| digits.get(skip..).map(|rest| rest[..rest.len() / group * group].to_owned()))
    };
    let as_base64 = aligned(text.matches(is_base64).collect(), 4).filter_map(|digits| base64(&digits));
    let as_hex = aligned(text.replace("0x", "").chars().filter(char::is_ascii_hexdigit).collect(), 2);
    as_base64.chain(as_hex.filter_map(|digits| hex(&digits))).collect()
}

/// Decodes standard or URL-safe base64, with or without padding.
pub(crate) fn base64(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text.trim_end_matches('=').replace('-', "+").replace('_', "/")).ok()
}

fn hex(text: &str) -> Option<Vec<u8>> {
    (0..text.len()).step_by(2).map(|start| u8::from_str_radix(text.get(start..start + 2)?, 16).ok()).collect()
}

fn is_base64(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '-' | '_')
}
