//! As whom strangers on the network are counted.

use std::net::{IpAddr, Ipv6Addr};

/// The part of an IPv6 address that its user cannot choose: one customer usually has a network of 64 bits.
const FIXED_BITS: u128 = !(u64::MAX as u128);

/// One address for all that one customer can use: the same one for IPv4 and this machine, the network for IPv6.
pub(crate) fn customer_address(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) if !address.is_loopback() => Ipv6Addr::from_bits(address.to_bits() & FIXED_BITS).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_addresses_of_a_customer_count_as_one() {
        let counted = |address: &str| customer_address(address.parse().unwrap()).to_string();
        assert_eq!(counted("2001:db8:0:1:2:3:4:5"), "2001:db8:0:1::");
        assert_eq!(counted("2001:db8:0:2:2:3:4:5"), "2001:db8:0:2::");
        assert_eq!(counted("5.5.5.5"), "5.5.5.5");
        assert_eq!(counted("::ffff:5.5.5.5"), "5.5.5.5");
        assert_eq!(counted("::1"), "::1");
    }
}
