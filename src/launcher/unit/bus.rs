//! Calls methods of systemd on the system bus.
//!
//! systemctl(1) cannot do this work: systemd forgets the result of a unit as soon as no client
//! holds a reference to it, and `systemctl start` succeeds if a condition in the unit is false.
//!
//! In an `io::Result<Reply<T>>`, the outer error is a failure of the connection, and the inner one
//! is an error reply to this call, after which the connection is still usable.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use bellwether_base::time::Mono;
use bellwether_sys::clock;

use super::message::{self, FIXED_BYTES, MethodCall, Properties, Reply};

const SOCKET: &str = "/run/dbus/system_bus_socket";
/// How long a call may usually take: the default of D-Bus.
pub(super) const CALL_WAIT: Duration = Duration::from_secs(25);
/// Authenticates as root, whose ID "0" is 30 in hexadecimal.
const AUTH_REQUEST: &[u8] = b"\0AUTH EXTERNAL 30\r\nBEGIN\r\n";
/// The length of the response: `OK `, an ID of 32 digits, and the end of the line.
const AUTH_RESPONSE_BYTES: usize = 37;
/// The number of values that `ListUnitsByPatterns` has for each unit. The first is its name.
const LIST_COLUMNS: usize = 10;

/// The mode of a job of systemd that cancels conflicting jobs, as systemctl(1) does by default.
const JOB_MODE: &str = "replace";

const MESSAGE_BUS: &str = "org.freedesktop.DBus";
const SYSTEMD: &str = "org.freedesktop.systemd1";

/// A connection. It is of no use after an `io::Error`.
#[derive(Debug)]
pub(super) struct Bus {
    stream: UnixStream,
    serial: u32,
    call_wait: Duration,
    /// When the current call times out.
    deadline: Mono,
    /// What has changed in the unit that is held, oldest first.
    changes: Vec<Properties>,
}

impl Bus {
    /// Connects as root. Each call may take `call_wait`.
    pub(super) fn connect(call_wait: Duration) -> io::Result<Self> {
        // The `connect` of `std` would block while the bus accepts no connections.
        let stream = UnixStream::from(OwnedFd::from(mio::net::UnixStream::connect(SOCKET)?));
        stream.set_nonblocking(false)?;
        stream.set_write_timeout(Some(call_wait))?;
        let deadline = clock::mono() + call_wait;
        let mut bus = Self { stream, serial: 0, call_wait, deadline, changes: Vec::new() };
        bus.stream.write_all(AUTH_REQUEST)?;
        let response = bus.read(AUTH_RESPONSE_BYTES)?;
        if !response.starts_with(b"OK ") {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        bus.call_message_bus("Hello", "", &[])?;
        Ok(bus)
    }

    /// Keeps `unit` loaded while this connection lasts, and receives its changes. That needs no
    /// `Subscribe`: systemd announces the changes of each unit to which a client has a reference.
    pub(super) fn hold(&mut self, unit: &str) -> io::Result<()> {
        let path = path_of(unit);
        let rule = format!("type='signal',sender='{SYSTEMD}',path='{path}'");
        self.call_message_bus("AddMatch", "s", &[&rule])?;
        let reply = self.call(&MethodCall {
            destination: SYSTEMD,
            path: &path,
            interface: "org.freedesktop.systemd1.Unit",
            member: "Ref",
            signature: "",
            args: &[],
        })?;
        reply.map_err(io::Error::other)?;
        Ok(())
    }

    /// The changes of the unit that have arrived before the last reply.
    pub(super) fn take_changes(&mut self) -> Vec<Properties> {
        std::mem::take(&mut self.changes)
    }

    /// Queues a job of systemd that starts `unit`.
    pub(super) fn start_unit(&mut self, unit: &str) -> io::Result<Reply<()>> {
        let reply = self.call_manager("StartUnit", "ss", &[unit, JOB_MODE])?;
        Ok(reply.map(drop))
    }

    /// Queues a job of systemd that stops `unit`.
    pub(super) fn stop_unit(&mut self, unit: &str) -> io::Result<Reply<()>> {
        let reply = self.call_manager("StopUnit", "ss", &[unit, JOB_MODE])?;
        Ok(reply.map(drop))
    }

    /// The names of the active timers. They serve only a warning, so a refused call counts as none.
    pub(super) fn active_timers(&mut self) -> io::Result<Vec<String>> {
        // Each `as` is encoded as an array of one string: the states, and the patterns.
        let reply = self.call_manager("ListUnitsByPatterns", "asas", &["active", "*.timer"])?;
        let table = reply.unwrap_or_default();
        Ok(table.into_iter().step_by(LIST_COLUMNS).collect())
    }

    /// The properties of `unit` at one moment.
    pub(super) fn properties(&mut self, unit: &str) -> io::Result<Reply<Properties>> {
        let all_interfaces = "";
        let reply = self.call(&MethodCall {
            destination: SYSTEMD,
            path: &path_of(unit),
            interface: "org.freedesktop.DBus.Properties",
            member: "GetAll",
            signature: "s",
            args: &[all_interfaces],
        })?;
        Ok(reply.map(|values| message::dictionary(&values)))
    }

    /// Calls a method of the manager, see org.freedesktop.systemd1(5).
    fn call_manager(
        &mut self,
        member: &str,
        signature: &str,
        args: &[&str],
    ) -> io::Result<Reply<Vec<String>>> {
        self.call(&MethodCall {
            destination: SYSTEMD,
            path: "/org/freedesktop/systemd1",
            interface: "org.freedesktop.systemd1.Manager",
            member,
            signature,
            args,
        })
    }

    /// Calls a method of the bus itself.
    fn call_message_bus(&mut self, member: &str, signature: &str, args: &[&str]) -> io::Result<()> {
        let reply = self.call(&MethodCall {
            destination: MESSAGE_BUS,
            path: "/org/freedesktop/DBus",
            interface: MESSAGE_BUS,
            member,
            signature,
            args,
        })?;
        reply.map_err(io::Error::other)?;
        Ok(())
    }

    /// Sends `call` and waits for its reply. Keeps the changes that arrive meanwhile. The two
    /// decoders ignore the messages that other users of the bus can send to this connection.
    fn call(&mut self, call: &MethodCall<'_>) -> io::Result<Reply<Vec<String>>> {
        // A serial must not be 0.
        self.serial = self.serial.checked_add(1).unwrap_or(1);
        self.deadline = clock::mono() + self.call_wait;
        self.stream.write_all(&call.encode(self.serial))?;
        loop {
            let received = self.read_message()?;
            if let Some(reply) = message::decode_reply(&received, self.serial) {
                return Ok(reply);
            }
            if let Some(change) = message::decode_change(&received) {
                self.changes.push(change);
            }
        }
    }

    fn read_message(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = self.read(FIXED_BYTES)?;
        let length = message::length_of(&bytes).ok_or(io::ErrorKind::InvalidData)?;
        // `length_of` includes the bytes that were read, and refuses a message that is too long.
        bytes.extend(self.read(length - FIXED_BYTES)?);
        Ok(bytes)
    }

    /// Reads exactly `count` bytes. There is no buffer, so that a message that follows a reply
    /// stays in the socket, where poll(2) sees it.
    fn read(&mut self, count: usize) -> io::Result<Vec<u8>> {
        let timeout = self.deadline.since(clock::mono());
        // After the deadline the timeout is zero, for which `set_read_timeout` fails.
        self.stream.set_read_timeout(Some(timeout)).map_err(|_| io::ErrorKind::TimedOut)?;
        let mut bytes = vec![0; count];
        match self.stream.read_exact(&mut bytes) {
            Ok(()) => Ok(bytes),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                Err(io::ErrorKind::TimedOut.into())
            }
            Err(error) => Err(error),
        }
    }
}

impl AsFd for Bus {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

/// The object of a unit, see `sd_bus_path_encode(3)`.
fn path_of(unit: &str) -> String {
    let mut path = "/org/freedesktop/systemd1/unit/".to_owned();
    for (index, byte) in unit.bytes().enumerate() {
        if byte.is_ascii_alphabetic() || (index > 0 && byte.is_ascii_digit()) {
            path.push(byte.into());
        } else {
            path += &format!("_{byte:02x}");
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_unit_is_escaped_in_its_path() {
        assert_eq!(path_of("0a-1@_.service").rsplit('/').next(), Some("_30a_2d1_40_5f_2eservice"));
    }
}
