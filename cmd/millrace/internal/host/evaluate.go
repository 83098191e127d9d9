package host

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// Finding is one line of the doctor's output.
type Finding struct {
	Level  string `json:"level"`
	About  string `json:"about"`
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
}

// The levels of findings, the worst first.
const (
	Broken  = "error"
	Risky   = "warning"
	Skipped = "skipped" // the check could not be made, which says nothing against its subject
	Fine    = "ok"
)

// impact is the effect of a fault on writes. It orders the findings of one level.
type impact int

const (
	losesData impact = iota
	refusesWrites
	stopsNode
	delaysWrites
	limitsClients
	misdatesRecords
	lacksMargin
	harmless
)

// findingList collects findings.
type findingList []rankedFinding

type rankedFinding struct {
	Finding
	harm impact
}

// add keeps a finding; an empty level means that there is no finding.
func (v *findingList) add(level string, h impact, about, text, advice string) {
	if level != "" {
		*v = append(*v, rankedFinding{Finding{level, about, text, advice}, h})
	}
}

// above returns the level of a value that should be low, or "" for one within both limits.
func above[T cmp.Ordered](value, risky, broken T) string {
	switch {
	case value > broken:
		return Broken
	case value > risky:
		return Risky
	}
	return ""
}

// Evaluate returns the findings about a machine, the worst first.
func Evaluate(r *Readings) (findings []Finding) {
	var v findingList
	for i, d := range r.Dirs {
		v.dir(d)
		v.sharedDevice(d, r.Dirs[:i])
	}
	if len(r.Dirs) == 0 {
		v.add(Skipped, harmless, "disk", "no directory was checked", "pass the node's properties file with --config, or directories as arguments")
	}
	v.memory(r)
	v.descriptors(r)
	v.kernel(r.Kernel)
	v.cpu(r)
	v.clock(r.Clock)
	for _, p := range r.Peers {
		v.peer(p, r.NodePID != 0)
	}
	levels := []string{Broken, Risky, Skipped, Fine}
	slices.SortStableFunc(v, func(a, b rankedFinding) int {
		return cmp.Or(cmp.Compare(slices.Index(levels, a.Level), slices.Index(levels, b.Level)), cmp.Compare(a.harm, b.harm))
	})
	for _, f := range v {
		findings = append(findings, f.Finding)
	}
	return findings
}

// Summary says in one sentence what was read, and whose limits those are.
func (r *Readings) Summary() string {
	whose := "this shell; no node was found running"
	if r.NodePID != 0 {
		whose = fmt.Sprintf("the running node, process %d", r.NodePID)
	}
	return fmt.Sprintf("checked Linux %s with %.3g cores, %s and %s: the limits of %s",
		r.Kernel, r.Cores, amount.Bytes(r.MemoryLimit), amount.Of(r.Descriptors, "descriptor"), whose)
}

// subject names the process that the limits belong to.
func (r *Readings) subject() string {
	if r.NodePID != 0 {
		return "the node"
	}
	return "a node started from this shell"
}

const (
	maxSwappiness  = 10
	minDescriptors = 100_000
)

func (v *findingList) memory(r *Readings) {
	if r.MemoryLimit > 0 && r.MemoryBudget > r.MemoryLimit/2 {
		v.add(Broken, stopsNode, "memory",
			fmt.Sprintf("memory.budget.bytes is %s, and %s may use %s in total: under load it can be OOM-killed",
				amount.Bytes(r.MemoryBudget), r.subject(), amount.Bytes(r.MemoryLimit)),
			"remove the setting, which makes the budget a quarter of the limit, or raise the limit")
	}
	if r.Swap > 0 && r.Swappiness > maxSwappiness {
		v.add(Risky, delaysWrites, "memory",
			fmt.Sprintf("swap is on and swappiness is %d: the kernel can swap the node out in favour of the page cache", r.Swappiness),
			"set vm.swappiness=1, or turn swap off")
	}
}

func (v *findingList) descriptors(r *Readings) {
	if r.Descriptors > 0 && r.Descriptors < minDescriptors {
		v.add(Risky, limitsClients, "descriptors",
			fmt.Sprintf("%s may open %s: connections may use three quarters of this limit, and further clients wait", r.subject(),
				amount.Of(r.Descriptors, "file")),
			"raise the limit to 100,000 or more: LimitNOFILE in a systemd unit, or ulimit -Hn")
	}
}

func (v *findingList) kernel(release string) {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err == nil && slices.Compare([]int{major, minor}, []int{4, 18}) < 0 {
		v.add(Broken, stopsNode, "kernel", fmt.Sprintf("Linux %s is older than 4.18, the oldest that Millrace supports", release), "upgrade the kernel")
	}
}

func (v *findingList) cpu(r *Readings) {
	const risky, broken = 0.05, 0.25
	v.add(above(r.Throttled, risky, broken), delaysWrites, "cpu",
		fmt.Sprintf("a CPU quota throttled %s in %.0f %% of its periods, and every request waits meanwhile", r.subject(), 100*r.Throttled),
		"raise or remove the quota: limits.cpu in Kubernetes, CPUQuota in systemd")
	v.add(above(r.Stolen, risky, broken), delaysWrites, "cpu",
		fmt.Sprintf("the hypervisor gave %.0f %% of this machine's CPU time to other virtual machines (steal time)", 100*r.Stolen),
		"use a machine with dedicated cores")
}

func (v *findingList) clock(c Clock) {
	switch {
	case c.Unread != "":
		v.add(Skipped, harmless, "clock", "the kernel does not show the state of the clock: "+c.Unread, "")
	case !c.Synchronized:
		v.add(Risky, misdatesRecords, "clock", "the clock is not synchronized: retention and the expiry of certificates and tokens depend on it",
			"start chrony or systemd-timesyncd; in a container, on its host")
	case c.Off > time.Second:
		v.add(Broken, misdatesRecords, "clock", "the clock is off by "+short(c.Off), "check the sources of the time service: chronyc tracking")
	}
}

// peer evaluates the way to another node. Before the first start, it is normal that nothing listens there.
func (v *findingList) peer(p Peer, running bool) {
	if p.Fault == Failed {
		v.add(Risky, refusesWrites, "network", fmt.Sprintf("%s cannot be reached: %s", p.Address, p.Reason),
			"check the name, the route and the firewall, and that the machine is up")
		return
	}
	text := fmt.Sprintf("%s has a round-trip time of %s", p.Address, short(p.Median))
	level := above(p.Median, 5*time.Millisecond, 50*time.Millisecond)
	v.add(level, delaysWrites, "network", text+": each replicated write takes at least that long",
		"keep a cluster within one region, and mirror between regions")
	switch {
	case p.Fault == Refused && running:
		v.add(Risky, lacksMargin, "network", p.Address+" refuses connections", "start that node, or open its port in the firewall")
	case level != "":
	case p.Fault == Refused:
		v.add(Fine, harmless, "network", text+"; nothing listens there yet", "")
	default:
		v.add(Fine, harmless, "network", text, "")
	}
}

// short writes a duration with two or three digits: 0.42 ms, 38 ms, 1.5 s.
func short(d time.Duration) string {
	value, unit := d.Seconds()*1000, "ms"
	if d >= time.Second {
		value, unit = d.Seconds(), "s"
	}
	switch {
	case value >= 10:
		return fmt.Sprintf("%.0f %s", value, unit)
	case value >= 1:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", value), ".0") + " " + unit
	}
	return fmt.Sprintf("%.2f %s", value, unit)
}
