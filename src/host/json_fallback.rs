//! Counts the rooms whose copies go to the standby as JSON instead of words, which costs more CPU time.

/// Why a room has stopped using words. It tries them again when it is next started or restored.
#[derive(Debug, Clone, Copy)]
pub(crate) enum JsonFallback {
    /// The state is so large that turning words into JSON would delay a takeover.
    LargeState,
    /// Words cannot hold the state, or the room writes none.
    Unsupported,
    /// A copy is much larger in words.
    LargerCopy,
    /// The changes between copies are much larger in words.
    LargerChanges,
    /// The standby has refused a copy in words.
    Refused,
}

impl JsonFallback {
    pub(crate) fn count(self) {
        let reason = match self {
            Self::LargeState => "large state",
            Self::Unsupported => "unsupported",
            Self::LargerCopy => "larger copy",
            Self::LargerChanges => "larger changes",
            Self::Refused => "refused",
        };
        metrics::counter!("roomraft_copy_fallbacks_total", "reason" => reason).increment(1);
    }

    /// Returns the labels and values that `run` adds to the metric.
    #[cfg(test)]
    pub(crate) fn counted_in(run: impl FnOnce()) -> Vec<String> {
        let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, run);
        let text = recorder.handle().render();
        text.lines().filter_map(|line| line.strip_prefix("roomraft_copy_fallbacks_total")).map(str::to_owned).collect()
    }
}
