// Package hangup keeps SIGHUP from stopping a service.
package hangup

import (
	"os"
	"os/signal"
	"syscall"
)

// IgnoreWithoutTerminal makes this process and its future children ignore SIGHUP, unless it has a controlling terminal.
//
// Without a terminal, the signal comes from logrotate or from an operator who expects a reload. systemd counts a stop after it as clean,
// and would leave the service down.
func IgnoreWithoutTerminal() {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		signal.Ignore(syscall.SIGHUP)
		return
	}
	terminal.Close()
}
