//! Deletes connection tracking entries through netlink, so that hosts need no `conntrack` program.
//!
//! NAT rules apply only to a flow's first packet. A UDP client that keeps sending therefore keeps its old destination until its
//! entry is deleted.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{SocketAddrV4, UdpSocket};

use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

// From linux/netfilter/nfnetlink_conntrack.h.
const GET: u16 = 0x101;
const DELETE: u16 = 0x102;
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_IP_V4_DST: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_DST_PORT: u16 = 3;

/// The size of `struct nlmsghdr`.
const MESSAGE_HEADER: usize = 16;
/// The size of `struct nlattr`.
const ATTRIBUTE_HEADER: usize = 4;
const ALIGNMENT: usize = 4;
/// `struct nfgenmsg`, with which each payload starts.
const IPV4: [u8; 4] = [libc::AF_INET as u8, 0, 0, 0];
/// The kernel's datagrams have at most half this size.
const BUFFER_SIZE: usize = 64 << 10;

/// Deletes the entries of IPv4 UDP flows to these ports of this machine.
pub fn forget_udp_flows(ports: &BTreeSet<u16>) -> io::Result<()> {
    if ports.is_empty() {
        return Ok(());
    }
    let mut kernel = File::from(socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkNetFilter,
    )?);
    // Flows to the same port of another machine need their entries for the replies. Only a local address can be bound.
    let is_mapped =
        |to: SocketAddrV4| ports.contains(&to.port()) && UdpSocket::bind((*to.ip(), 0)).is_ok();
    let mut stale = Vec::new();
    request(&mut kernel, GET, libc::NLM_F_DUMP, &IPV4, |entry| {
        if udp_destination(entry).is_some_and(is_mapped) {
            stale.push(entry.to_vec());
        }
    })?;
    for entry in stale {
        match request(&mut kernel, DELETE, libc::NLM_F_ACK, &entry, |_| ()) {
            // It has expired meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result?,
        }
    }
    Ok(())
}

/// Sends one message, and passes each payload of the response to `receive`.
fn request(
    kernel: &mut File,
    kind: u16,
    flags: i32,
    payload: &[u8],
    mut receive: impl FnMut(&[u8]),
) -> io::Result<()> {
    let mut message = Vec::new();
    message.extend(((MESSAGE_HEADER + payload.len()) as u32).to_ne_bytes());
    message.extend(kind.to_ne_bytes());
    message.extend(((libc::NLM_F_REQUEST | flags) as u16).to_ne_bytes());
    message.resize(MESSAGE_HEADER, 0);
    message.extend(payload);
    kernel.write_all(&message)?;
    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        let length = kernel.read(&mut buffer)?;
        let mut rest = buffer.get(..length).unwrap_or_default();
        while !rest.is_empty() {
            let (kind, payload) = take_message(&mut rest).ok_or(io::ErrorKind::InvalidData)?;
            if matches!(i32::from(kind), libc::NLMSG_DONE | libc::NLMSG_ERROR) {
                return match bytes_at(payload, 0).map_or(0, i32::from_ne_bytes) {
                    0.. => Ok(()),
                    code => Err(io::Error::from_raw_os_error(code.saturating_neg())),
                };
            }
            receive(payload);
        }
    }
}

fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

/// Removes the first message, and returns its type and payload.
fn take_message<'a>(rest: &mut &'a [u8]) -> Option<(u16, &'a [u8])> {
    let length = u32::from_ne_bytes(bytes_at(rest, 0)?) as usize;
    let kind = u16::from_ne_bytes(bytes_at(rest, 4)?);
    let payload = rest.get(MESSAGE_HEADER..length)?;
    *rest = rest
        .get(length.next_multiple_of(ALIGNMENT)..)
        .unwrap_or_default();
    Some((kind, payload))
}

fn attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16::from_ne_bytes(bytes_at(attributes, 0)?));
        let kind = u16::from_ne_bytes(bytes_at(attributes, 2)?) & libc::NLA_TYPE_MASK as u16;
        let value = attributes.get(ATTRIBUTE_HEADER..length)?;
        if kind == wanted {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(ALIGNMENT)..)?;
    }
}

/// Where the client sends to, before NAT.
fn udp_destination(entry: &[u8]) -> Option<SocketAddrV4> {
    let tuple = attribute(entry.get(IPV4.len()..)?, CTA_TUPLE_ORIG)?;
    let address: [u8; 4] = bytes_at(
        attribute(attribute(tuple, CTA_TUPLE_IP)?, CTA_IP_V4_DST)?,
        0,
    )?;
    let protocol = attribute(tuple, CTA_TUPLE_PROTO)?;
    let port = u16::from_be_bytes(bytes_at(attribute(protocol, CTA_PROTO_DST_PORT)?, 0)?);
    let is_udp = attribute(protocol, CTA_PROTO_NUM)? == [libc::IPPROTO_UDP as u8];
    is_udp.then(|| SocketAddrV4::new(address.into(), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(kind: u16, value: &[u8]) -> Vec<u8> {
        let length = (ATTRIBUTE_HEADER + value.len()) as u16;
        let mut bytes = [&length.to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
        bytes.resize(bytes.len().next_multiple_of(ALIGNMENT), 0);
        bytes
    }

    fn entry(protocol: i32) -> Vec<u8> {
        let address = encode(CTA_IP_V4_DST, &[10, 0, 0, 1]);
        let protocol = [
            encode(CTA_PROTO_NUM, &[protocol as u8]),
            encode(CTA_PROTO_DST_PORT, &[0, 53]),
        ];
        let tuple = [
            encode(CTA_TUPLE_IP, &address),
            encode(CTA_TUPLE_PROTO, &protocol.concat()),
        ];
        [
            IPV4.to_vec(),
            encode(CTA_TUPLE_ORIG | libc::NLA_F_NESTED as u16, &tuple.concat()),
        ]
        .concat()
    }

    #[test]
    fn only_a_complete_udp_entry_has_a_destination_and_no_damage_panics() {
        let udp = entry(libc::IPPROTO_UDP);
        assert_eq!(udp_destination(&udp), "10.0.0.1:53".parse().ok());
        assert_eq!(udp_destination(&entry(libc::IPPROTO_TCP)), None);
        for index in 0..udp.len() {
            assert_eq!(udp_destination(&udp[..index]), None);
            for byte in 0..=u8::MAX {
                let mut damaged = udp.clone();
                damaged[index] = byte;
                udp_destination(&damaged);
                take_message(&mut &damaged[..]);
            }
        }
    }
}
