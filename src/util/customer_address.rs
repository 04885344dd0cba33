//! Groups client IP addresses for connection limits.

use std::net::{IpAddr, Ipv6Addr};

/// Mask for the /64 prefix of an IPv6 address. One customer usually controls a whole /64 network.
const FIXED_BITS: u128 = !(u64::MAX as u128);

/// Maps an IPv6 address to its /64 network. IPv4 and loopback addresses map to themselves.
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
    fn ipv6_addresses_are_grouped_by_64_bit_prefix() {
        let counted = |address: &str| customer_address(address.parse().unwrap()).to_string();
        assert_eq!(counted("2001:db8:0:1:2:3:4:5"), "2001:db8:0:1::");
        assert_eq!(counted("2001:db8:0:2:2:3:4:5"), "2001:db8:0:2::");
        assert_eq!(counted("5.5.5.5"), "5.5.5.5");
        assert_eq!(counted("::ffff:5.5.5.5"), "5.5.5.5");
        assert_eq!(counted("::1"), "::1");
    }
}
