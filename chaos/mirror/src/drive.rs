//! A guest's disk: an NBD device whose server on the host writes and syncs one file. User-mode
//! Linux has its own driver, ubd, but that of Linux 6.1 passes no flush to the host.
//!
//! The server is a process of its own. One that waits for its own FUSE mount cannot be killed.
//! The numbers are those of `linux/nbd.h`.
#![allow(unsafe_code)]

use crate::limits::DISK_BYTES;
use crate::network::{DISK_PORT, router};
use crate::setup::{PROGRAM, SCRATCH, command};
use anyhow::{Context as _, Result, bail, ensure};
use nix::{ioctl_none, ioctl_write_int_bad, request_code_none};
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Child;
use std::thread;

pub const SUBCOMMAND: &str = "drive";
pub const DEVICE: &str = "nbd0";

const REQUEST_MAGIC: u32 = 0x2560_9513;
const REPLY_MAGIC: u32 = 0x6744_6698;
const READ: u32 = 0;
const WRITE: u32 = 1;
const FLUSH: u32 = 3;
/// `HAS_FLAGS` and `SEND_FLUSH`. The kernel turns FUA into a flush.
const FLAGS: i32 = 0b101;
const SECTOR_BYTES: i32 = 512;

ioctl_write_int_bad!(set_socket, request_code_none!(0xab, 0));
ioctl_write_int_bad!(set_block_size, request_code_none!(0xab, 1));
ioctl_write_int_bad!(set_size_in_blocks, request_code_none!(0xab, 7));
ioctl_none!(do_it, 0xab, 3);
ioctl_write_int_bad!(set_flags, request_code_none!(0xab, 10));

/// While this file exists, it has the offset of a sector that cannot be read. A write removes it.
pub fn bad_sector(node: usize) -> String {
    format!("{SCRATCH}/bad-sector-{node}")
}

/// Starts the server for one boot of a node.
pub fn spawn(node: usize, file: &Path) -> Result<Child> {
    let listener = OwnedFd::from(TcpListener::bind((router(node), DISK_PORT))?);
    Ok(command(PROGRAM)
        .arg(SUBCOMMAND)
        .arg(file)
        .arg(bad_sector(node))
        .stdin(listener)
        .spawn()?)
}

pub fn serve() -> Result<()> {
    let path = std::env::args().nth(2).context("no file")?;
    let bad_sector = std::env::args().nth(3).context("no file")?;
    let file = File::options().read(true).write(true).open(path)?;
    let (stream, _) = TcpListener::from(io::stdin().as_fd().try_clone_to_owned()?).accept()?;
    stream.set_nodelay(true)?;
    let requests = &mut BufReader::new(&stream);
    loop {
        ensure!(
            u32::from_be_bytes(take(requests)?) == REQUEST_MAGIC,
            "not an NBD request"
        );
        let kind = u32::from_be_bytes(take(requests)?);
        let cookie: [u8; 8] = take(requests)?;
        let offset = u64::from_be_bytes(take(requests)?);
        let mut data = vec![0; u32::from_be_bytes(take(requests)?) as usize];
        let bad = fs::read_to_string(&bad_sector)
            .ok()
            .and_then(|it| it.parse().ok());
        let is_bad = bad.is_some_and(|it| (offset..offset + data.len() as u64).contains(&it));
        let result = match kind {
            READ if is_bad => Err(io::ErrorKind::InvalidData.into()),
            READ => file.read_exact_at(&mut data, offset),
            WRITE => {
                requests.read_exact(&mut data)?;
                if is_bad {
                    fs::remove_file(&bad_sector)?;
                }
                file.write_all_at(&data, offset)
            }
            FLUSH => file.sync_data(),
            _ => bail!("unknown NBD request {kind}"),
        };
        let error = result.map_or(nix::libc::EIO, |()| 0);
        if kind != READ || error != 0 {
            data.clear();
        }
        let reply: [&[u8]; 4] = [
            &REPLY_MAGIC.to_be_bytes(),
            &error.to_be_bytes(),
            &cookie,
            &data,
        ];
        (&stream).write_all(&reply.concat())?;
    }
}

/// In a guest: connects [`DEVICE`] to the server.
pub fn attach(node: usize) -> Result<()> {
    let stream = TcpStream::connect((router(node), DISK_PORT))?;
    stream.set_nodelay(true)?;
    let device = File::open(format!("/dev/{DEVICE}"))?;
    // SAFETY: both descriptors are open, and the calls take no pointers.
    unsafe {
        set_block_size(device.as_raw_fd(), SECTOR_BYTES)?;
        set_size_in_blocks(
            device.as_raw_fd(),
            (DISK_BYTES / SECTOR_BYTES as u64).try_into()?,
        )?;
        set_flags(device.as_raw_fd(), FLAGS)?;
        set_socket(device.as_raw_fd(), stream.as_raw_fd())?;
    }
    let client = thread::spawn(move || {
        // A signal would end the call, and with it the device.
        nix::sys::signal::SigSet::all().thread_block()?;
        // SAFETY: the thread owns the descriptor, and the call takes no argument.
        unsafe { do_it(device.as_raw_fd()) }
    });
    while fs::read_to_string(format!("/sys/block/{DEVICE}/size"))?.trim() == "0" {
        ensure!(!client.is_finished(), "the disk does not start");
        thread::yield_now();
    }
    Ok(())
}

fn take<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes).map(|()| bytes)
}
