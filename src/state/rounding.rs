//! Rounds the numbers that players see. Saved states keep them exact.

use std::{cell::RefCell, collections::BTreeMap};

use serde::{Serialize, Serializer};

use super::tape::{self, DOUBLE, Node, Number, SINGLE, Tape, Unwritable};

/// How a number is rounded.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rounding {
    /// The newtype struct name that makes the tape serializer round a number. Other serializers ignore the name.
    pub(super) name: &'static str,
    per_one: f64,
    kind: u8,
}

pub(super) const TENTHS: Rounding = Rounding { name: "$roomraft::tenths", per_one: 10.0, kind: tape::TENTHS };
pub(super) const HUNDREDTHS: Rounding =
    Rounding { name: "$roomraft::hundredths", per_one: 100.0, kind: tape::HUNDREDTHS };

thread_local! {
    /// The numbers rounded so far, keyed by their `f64` bits. `Some` only while a view is built or a `rounded` message
    /// is serialized.
    static ROUNDED: RefCell<Option<BTreeMap<u64, Number>>> = const { RefCell::new(None) };
}

/// Rounds a state field to tenths when it is sent to players: `#[serde(serialize_with = "tenths")]`. The rounded number
/// needs a third to half of the bytes. Also works in a view built with `json!`. Saved states keep the exact number.
///
/// # Errors
/// Returns the serializer's error.
pub fn tenths<S: Serializer>(number: &(impl Serialize + ?Sized), serializer: S) -> Result<S::Ok, S::Error> {
    TENTHS.serialize(number, serializer)
}

/// Rounds a state field to hundredths when it is sent to players. See [`tenths`].
///
/// # Errors
/// Returns the serializer's error.
pub fn hundredths<S: Serializer>(number: &(impl Serialize + ?Sized), serializer: S) -> Result<S::Ok, S::Error> {
    HUNDREDTHS.serialize(number, serializer)
}

/// Wraps message data so that its [`tenths`] and [`hundredths`] fields are rounded; messages are exact by default.
/// Example: `ctx.broadcast("shot", &rounded(&shot), None)`. Inside `json!`, wrap each value that has such fields.
pub fn rounded(data: impl Serialize) -> impl Serialize {
    Rounded(data)
}

struct Rounded<T>(T);

impl<T: Serialize> Serialize for Rounded<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let _in_view = ROUNDED.with_borrow(Option::is_none).then(InView::begin);
        self.0.serialize(serializer)
    }
}

impl Rounding {
    /// Rounds a float. Returns `None` for other numbers, and for floats too large to round.
    #[inline]
    pub(super) fn apply(self, number: Number) -> Option<Number> {
        let exact = match number.kind {
            SINGLE => f64::from(number.as_single()),
            DOUBLE => number.as_double(),
            _ => return None,
        };
        let scaled = exact * self.per_one;
        // The cast then rounds as `f64::round` does, which is a slow call on x86-64.
        let scaled = scaled + 0.5_f64.next_down().copysign(scaled);
        // From 1e15 upwards, an `f64` has no significant fraction to round.
        #[expect(clippy::cast_possible_truncation, reason = "the value is below 1e15")]
        (scaled.abs() < 1e15).then(|| Number::whole(self.kind, scaled as i64))
    }

    #[inline]
    fn serialize<S: Serializer>(self, number: &(impl Serialize + ?Sized), serializer: S) -> Result<S::Ok, S::Error> {
        if ROUNDED.with_borrow(Option::is_some)
            && let Some(rounded) = self.round_for_view(number)
        {
            return serializer.serialize_f64(rounded);
        }
        serializer.serialize_newtype_struct(self.name, number)
    }

    fn round_for_view(self, number: &(impl Serialize + ?Sized)) -> Option<f64> {
        let exact = serde_json::to_value(number).ok().filter(serde_json::Value::is_f64)?.as_f64()?;
        let short = self.apply(Number::double(exact))?;
        #[expect(clippy::cast_precision_loss, reason = "it is below 1e15")]
        let rounded = short.unfolded() as f64 / self.per_one;
        ROUNDED.with_borrow_mut(|known| known.as_mut()?.insert(rounded.to_bits(), short));
        Some(rounded)
    }
}

/// A guard that turns rounding off on drop, even after a panic. Otherwise snapshots that this thread serializes later
/// would be rounded too.
struct InView;

impl InView {
    fn begin() -> Self {
        ROUNDED.set(Some(BTreeMap::new()));
        Self
    }
}

impl Drop for InView {
    fn drop(&mut self) {
        ROUNDED.take();
    }
}

impl Tape {
    /// Like [`write`](Self::write), but also rounds the numbers that `build` serializes itself, for example with
    /// `json!`.
    pub(crate) fn write_view<V: Serialize>(&mut self, build: impl FnOnce() -> V) -> Result<(), Unwritable> {
        let (view, rounded) = {
            let _in_view = InView::begin();
            (build(), ROUNDED.take().unwrap_or_default())
        };
        self.write(&view)?;
        if !rounded.is_empty() {
            for node in &mut self.nodes {
                if let Node::Number(number @ Number { kind: DOUBLE, .. }) = node {
                    *number = rounded.get(&number.bits).copied().unwrap_or(*number);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[derive(Serialize)]
    struct Runner {
        #[serde(serialize_with = "tenths")]
        a: f32,
        #[serde(serialize_with = "hundredths")]
        b: Option<f64>,
        exact: f64,
    }

    const RUNNER: Runner = Runner { a: 1.234, b: Some(-5.678), exact: 0.123 };

    #[test]
    fn view_built_with_json_macro_is_rounded_like_a_struct() {
        let mut plain = Tape::default();
        let mut built = Tape::default();
        plain.write_view(|| [&RUNNER]).unwrap();
        built.write_view(|| json!([RUNNER])).unwrap();
        let numbers = |tape: &Tape| -> Vec<Number> {
            tape.nodes
                .iter()
                .filter_map(|node| if let Node::Number(number) = node { Some(*number) } else { None })
                .collect()
        };
        assert_eq!(numbers(&built), numbers(&plain));
        assert_eq!(numbers(&built)[0], Number::whole(tape::TENTHS, 12));
    }

    #[test]
    fn numbers_beside_a_half_round_as_in_the_standard_library() {
        let whole = Rounding { per_one: 1.0, ..TENTHS };
        let halves = (0..53).map(|power| 2_f64.powi(power) - 0.5).chain([2.5, 1e15 - 0.5, f64::NAN, f64::INFINITY]);
        for number in halves.flat_map(|half| [half.next_down(), half, half.next_up(), -half, -half.next_down()]) {
            let rounded = whole.apply(Number::double(number)).map(|rounded| rounded.unfolded().to_string());
            let expected = (number.round().abs() < 1e15).then(|| (number.round() + 0.0).to_string());
            assert_eq!(rounded, expected, "{number}");
        }
    }

    #[test]
    fn message_rounding_is_opt_in() {
        let text = serde_json::to_string(&(rounded((rounded(&RUNNER), &RUNNER)), &RUNNER)).unwrap();
        let short = r#"{"a":1.2,"b":-5.68,"exact":0.123}"#;
        let exact = r#"{"a":1.234,"b":-5.678,"exact":0.123}"#;
        assert_eq!(text, format!("[[{short},{short}],{exact}]"));
    }

    #[test]
    fn numbers_are_exact_again_after_a_view_has_panicked() {
        let view = std::panic::catch_unwind(|| Tape::default().write_view::<()>(|| panic!("a game's bug")));
        assert!(view.is_err());
        assert_eq!(json!(RUNNER)["b"], -5.678);
    }
}
