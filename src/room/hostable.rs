//! What the factory of a room type returns.

use std::any::Any;

use super::{HostedRoom, RelayRoom, RoomHooks};

/// A room that a manager can run: any [`RoomHooks`], or the result of [`game::hosted`](crate::game::hosted).
#[expect(private_bounds, reason = "only this crate implements it")]
pub trait Hostable: IntoHosted {}

impl<R: RoomHooks> Hostable for R {}

pub(crate) trait IntoHosted: 'static {
    const CLIENTS_MAY_CREATE: bool = true;

    fn into_hosted(self) -> Box<dyn HostedRoom>;
}

impl<R: RoomHooks> IntoHosted for R {
    fn into_hosted(mut self) -> Box<dyn HostedRoom> {
        // The built-in room has public hooks, and also keeps its state as text.
        match (&mut self as &mut dyn Any).downcast_mut::<RelayRoom>() {
            Some(relay) => Box::new(std::mem::take(relay)),
            None => Box::new(Box::new(self) as Box<dyn RoomHooks>),
        }
    }
}
