//! Limits connections per IP address, so that one address cannot fill the gateway.

use std::{
    collections::{HashMap, hash_map::Entry},
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;

use crate::util::customer_address::customer_address;

/// Connection counts by address.
#[derive(Debug)]
pub(in crate::gateway) struct AddressLimit {
    each_max: usize,
    present: Mutex<HashMap<IpAddr, usize>>,
    /// Whether the one-time warning about a rejected connection was logged.
    told: AtomicBool,
}

/// Guard that decrements its address's connection count when dropped.
#[derive(Debug)]
pub(in crate::gateway) struct Counted {
    address_limit: Arc<AddressLimit>,
    address: IpAddr,
}

impl AddressLimit {
    pub(in crate::gateway) fn new(each_max: usize) -> Self {
        Self { each_max, present: Mutex::default(), told: AtomicBool::new(false) }
    }

    /// Counts a new connection from `address`. Loopback connections are not counted.
    ///
    /// # Errors
    /// Returns a message for the client if the address has reached its limit.
    pub(in crate::gateway) fn enter(self: &Arc<Self>, address: IpAddr) -> Result<Option<Counted>, String> {
        let address = customer_address(address);
        if address.is_loopback() {
            return Ok(None);
        }
        let mut present = self.present.lock();
        let count = present.entry(address).or_default();
        if *count < self.each_max {
            *count += 1;
            return Ok(Some(Counted { address_limit: Arc::clone(self), address }));
        }
        drop(present);
        let limit = self.each_max;
        if !self.told.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                %address, limit,
                "an address has more connections than --connections-per-address allows, and further ones are refused. \
                 If it is a proxy, name it in --trusted-proxies. This is logged only once"
            );
        }
        Err(format!("your network address has {limit} connections already, which is the limit: close some"))
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = self.address_limit.present.lock().entry(self.address) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_at_its_limit_is_rejected() {
        let address_limit = Arc::new(AddressLimit::new(2));
        let enter = |address: &str| address_limit.enter(address.parse().unwrap());
        let first = enter("5.5.5.5").unwrap();
        let _second = enter("::ffff:5.5.5.5").unwrap();
        assert!(enter("5.5.5.5").unwrap_err().contains('2'));
        assert!(enter("5.5.5.6").is_ok(), "another address");
        drop(first);
        assert!(enter("5.5.5.5").is_ok());
        let _one = enter("2001:db8::1").unwrap();
        let _two = enter("2001:db8::2").unwrap();
        assert!(enter("2001:db8::3").is_err(), "one customer's network");
        let own: Vec<_> = (0..9).map(|_| enter("127.0.0.1").unwrap()).chain([enter("::1").unwrap()]).collect();
        assert!(own.iter().all(Option::is_none));
    }

    #[test]
    fn address_is_forgotten_when_its_connections_close() {
        let address_limit = Arc::new(AddressLimit::new(2));
        for host in 1..200 {
            drop(address_limit.enter(IpAddr::from([5, 5, 5, host])));
        }
        assert!(address_limit.present.lock().is_empty());
    }
}
