//go:build unix && !linux

package up

import "syscall"

// childAttributes leave a child in the process group of `up`. Only Linux ends a child with its parent; here it at least ends with the terminal.
func childAttributes() *syscall.SysProcAttr { return nil }
