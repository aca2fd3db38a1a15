//! System calls that do not use errno(3).
//!
//! Functions of the C library store their error number in errno(3), a variable of the thread. A
//! child that shares the memory of its parent also shares this variable, so the parent would take
//! an error of the child for its own. These calls return the error instead.

use std::ffi::c_long;

/// Whether the calls leave errno(3) unchanged on this processor architecture. On other
/// architectures, the calls go through the C library, and a child must not share the memory of its
/// parent.
pub(super) const LEAVES_ERRNO: bool =
    cfg!(any(target_arch = "x86_64", target_arch = "aarch64", target_arch = "riscv64"));

/// Makes the system call `number`, which ignores surplus arguments. Returns its error number if it
/// fails.
///
/// # Safety
/// All memory that the call reads or writes through its arguments must be valid, and the call
/// must not close or replace a descriptor whose owner will use it again.
pub(super) unsafe fn call(number: c_long, args: [usize; 5]) -> Result<usize, i32> {
    // SAFETY: the caller guarantees what the call needs.
    let result = unsafe { enter(number, args) };
    // No system call returns an address in the last page, so these values are always errors.
    if (-4_095..0).contains(&result) {
        return Err(i32::try_from(-result).unwrap_or(libc::EIO));
    }
    Ok(result.cast_unsigned())
}

#[cfg(target_arch = "x86_64")]
unsafe fn enter(number: c_long, args: [usize; 5]) -> isize {
    let result;
    // SAFETY: the kernel keeps all registers but these three; the caller guarantees the rest.
    unsafe {
        std::arch::asm!(
            "syscall",
            inlateout("rax") number as isize => result,
            in("rdi") args[0],
            in("rsi") args[1],
            in("rdx") args[2],
            in("r10") args[3],
            in("r8") args[4],
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack),
        );
    }
    result
}

#[cfg(target_arch = "aarch64")]
unsafe fn enter(number: c_long, args: [usize; 5]) -> isize {
    let result;
    // SAFETY: the kernel keeps all registers but the first; the caller guarantees the rest.
    unsafe {
        std::arch::asm!(
            "svc 0",
            in("x8") number,
            inlateout("x0") args[0] => result,
            in("x1") args[1],
            in("x2") args[2],
            in("x3") args[3],
            in("x4") args[4],
            options(nostack),
        );
    }
    result
}

#[cfg(target_arch = "riscv64")]
unsafe fn enter(number: c_long, args: [usize; 5]) -> isize {
    let result;
    // SAFETY: the kernel keeps all registers but the first; the caller guarantees the rest.
    unsafe {
        std::arch::asm!(
            "ecall",
            in("a7") number,
            inlateout("a0") args[0] => result,
            in("a1") args[1],
            in("a2") args[2],
            in("a3") args[3],
            in("a4") args[4],
            options(nostack),
        );
    }
    result
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64", target_arch = "riscv64")))]
unsafe fn enter(number: c_long, [a, b, c, d, e]: [usize; 5]) -> isize {
    // SAFETY: the caller guarantees what the call needs.
    let result = unsafe { libc::syscall(number, a, b, c, d, e) };
    if result == -1 {
        let errno = std::io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO);
        return -(errno as isize);
    }
    result as isize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_returned_and_leaves_errno_alone() {
        let errno = || std::io::Error::last_os_error().raw_os_error();
        // SAFETY: there is no such descriptor, so this leaves an error behind and does nothing.
        unsafe { libc::close(-1) };
        assert_eq!(errno(), Some(libc::EBADF));
        let args = [c"/nowhere/at/all".as_ptr().expose_provenance(), 0, 0, 0, 0];
        // SAFETY: reads a text that ends with NUL.
        assert_eq!(unsafe { call(libc::SYS_chdir, args) }, Err(libc::ENOENT));
        // SAFETY: the call has no arguments.
        let id = unsafe { call(libc::SYS_getpid, [0; 5]) };
        assert_eq!(id, Ok(std::process::id() as usize));
        let left = if LEAVES_ERRNO { libc::EBADF } else { libc::ENOENT };
        assert_eq!(errno(), Some(left));
    }
}
