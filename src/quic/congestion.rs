//! Congestion control: CUBIC with a minimum window.
//!
//! CUBIC shrinks its window at each lost packet, and grows it only while the window is full. On a mostly idle
//! connection, occasional loss therefore leaves a window of two packets. Between continents the next 10 KB then take
//! over a second.

use std::{any::Any, sync::Arc, time::Instant};

use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn_proto::RttEstimator;

/// Minimum congestion window, in bytes: 3.5 Mbit/s at a round trip of 150 ms.
pub(super) const WINDOW_MIN: u64 = 64 * 1024;

/// Creates the controller of each connection.
pub(super) struct CongestionControl;

impl ControllerFactory for CongestionControl {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        Box::new(MinimumWindow(Arc::new(CubicConfig::default()).build(now, current_mtu)))
    }
}

struct MinimumWindow(Box<dyn Controller>);

impl Controller for MinimumWindow {
    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.0.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.0.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.0.on_mtu_update(new_mtu);
    }

    fn window(&self) -> u64 {
        self.0.window().max(WINDOW_MIN)
    }

    fn initial_window(&self) -> u64 {
        self.0.initial_window().max(WINDOW_MIN)
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self(self.0.clone_box()))
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
