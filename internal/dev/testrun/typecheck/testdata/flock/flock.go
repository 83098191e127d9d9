package flock

import "syscall"

func Lock(fd int) error { return syscall.Flock(fd, syscall.LOCK_EX) }
