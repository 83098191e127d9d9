package up

import "syscall"

// childAttributes give a child its own process group, so that Ctrl-C reaches only `up`, which stops the child before the nodes.
// If `up` is killed, so is the child: without a broker it could not stop in order, and would keep its port.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
