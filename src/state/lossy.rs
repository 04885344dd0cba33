//! Locates the numbers that JSON cannot represent. Locations are JSON pointers (RFC 6901).

use super::tape::{Node, Tape};

impl Tape {
    /// Every NaN and infinity, with its location.
    pub(crate) fn non_finite(&self) -> Vec<(String, f64)> {
        let (positions, numbers): (Vec<usize>, Vec<f64>) = self.non_finite.iter().copied().unzip();
        self.pointers(&positions).into_iter().zip(numbers).collect()
    }

    /// Converts node positions, which must be ascending, to JSON pointers.
    fn pointers(&self, positions: &[usize]) -> Vec<String> {
        let mut found = Vec::new();
        self.locate(0, String::new(), positions, &mut found);
        found
    }

    fn locate(&self, at: usize, pointer: String, positions: &[usize], found: &mut Vec<String>) {
        if positions.get(found.len()) == Some(&at) {
            return found.push(pointer);
        }
        let is_object = matches!(self.node(at), Node::Object { .. });
        let mut next = at + 1;
        for index in 0..self.node(at).count() {
            let child = next + usize::from(is_object);
            next = self.after(child);
            if positions.get(found.len()).is_some_and(|wanted| *wanted < next) {
                let step = if is_object {
                    String::from_utf8_lossy(self.text(child - 1)).replace('~', "~0").replace('/', "~1")
                } else {
                    index.to_string()
                };
                self.locate(child, format!("{pointer}/{step}"), positions, found);
            }
        }
    }
}
