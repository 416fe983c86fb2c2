//! Listens for IPv4 and IPv6.
//!
//! Pods have IPv4 addresses, IPv6 addresses or both, and the kubelet probes the first that a pod has.

use std::{
    io::{self, ErrorKind},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
};

use socket2::{Domain, Socket, Type};

/// Connections that the kernel keeps until they are accepted.
const WAITING: i32 = 1024;

/// Listens on the chosen address, or on this port of all IPv6 and IPv4 addresses. If the kernel has no IPv6,
/// listens on IPv4 only. The listener is non-blocking, as tokio needs it.
pub fn listen(chosen: Option<SocketAddr>, port: u16) -> io::Result<TcpListener> {
    match chosen {
        Some(address) => bind(socket(address)?, address),
        None => either(port, on_all),
    }
}

fn either<T>(port: u16, listen: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    match listen((Ipv6Addr::UNSPECIFIED, port).into()) {
        // The port itself is the problem, not the address family.
        Err(error)
            if matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::PermissionDenied) =>
        {
            Err(error)
        }
        Err(_) => listen((Ipv4Addr::UNSPECIFIED, port).into()),
        listening => listening,
    }
}

fn on_all(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = socket(address)?;
    if address.is_ipv6() {
        // The default of the machine may be different (`net.ipv6.bindv6only`).
        socket.set_only_v6(false)?;
    }
    bind(socket, address)
}

fn socket(address: SocketAddr) -> io::Result<Socket> {
    Socket::new(Domain::for_address(address), Type::STREAM, None)
}

fn bind(socket: Socket, address: SocketAddr) -> io::Result<TcpListener> {
    // After a restart the port may be used again at once.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(WAITING)?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls `either` as if the kernel refused IPv6 with this error number.
    fn refusing(number: i32) -> io::Result<String> {
        either(7, |address| {
            if address.is_ipv6() {
                Err(io::Error::from_raw_os_error(number))
            } else {
                Ok(address.to_string())
            }
        })
    }

    /// `backup-sidecar/tests/served` tests IPv4 and IPv6 together, in a network that no other machine can reach.
    #[test]
    fn a_kernel_without_ipv6_listens_on_ipv4_alone() {
        // EAFNOSUPPORT, as with `ipv6.disable=1`, and EADDRNOTAVAIL.
        assert_eq!([97, 99].map(|number| refusing(number).unwrap()), ["0.0.0.0:7"; 2]);
    }

    #[test]
    fn a_port_that_is_taken_is_reported_and_not_taken_for_missing_ipv6() {
        // EADDRINUSE and EACCES.
        let kinds = [98, 13].map(|number| refusing(number).unwrap_err().kind());
        assert_eq!(kinds, [ErrorKind::AddrInUse, ErrorKind::PermissionDenied]);
    }

    #[test]
    fn a_chosen_address_stays_as_it_is() {
        let listener = listen(Some((Ipv4Addr::LOCALHOST, 0).into()), 7).unwrap();
        assert_eq!(listener.local_addr().unwrap().ip(), Ipv4Addr::LOCALHOST);
    }
}
