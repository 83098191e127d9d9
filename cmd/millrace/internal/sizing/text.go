package sizing

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// String writes the plan for people.
func (p *Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s:\n", p.headline(), p.subject)
	p.writeLimits(&b)
	for _, sentence := range slices.Concat(p.Faults, p.Remarks) {
		fmt.Fprintln(&b, sentence)
	}
	if p.Usage == nil {
		fmt.Fprintf(&b, "A broker has %s and leads %s. --write adds disks, network and processors.\n",
			counted(float64(p.Partitions*p.load.Replicas)/float64(p.Brokers), "replica"), digits(float64(p.Partitions)/float64(p.Brokers)))
		idle := idleMemory(p.Brokers, p.Partitions, p.load.Replicas) / float64(p.Brokers)
		fmt.Fprintf(&b, "Without traffic it takes %s of memory, %s of that for the partitions.\n", sizeText(nodeMemory+idle), sizeText(idle))
		return b.String()
	}
	if p.Tiered > 0 {
		fmt.Fprintf(&b, "With tiered storage and one day on disk (--local 1d) the load needs %s.\n", counted(p.Tiered, "broker"))
	}
	if p.load.Partitions == 0 {
		fmt.Fprintf(&b, "A single topic for this load: %s. ", counted(p.Partitions, "partition"))
	}
	b.WriteString("millrace plan --properties prints the settings.\n")
	p.writeUsage(&b)
	p.writeYear(&b)
	if len(p.Assumed) > 0 {
		fmt.Fprintf(&b, "Assumed: %s.\n", strings.Join(p.Assumed, ", "))
	}
	return b.String()
}

func (p *Plan) headline() string {
	text := counted(p.Brokers, "broker")
	switch {
	case p.Usage != nil && p.Brokers > 1:
		text += " with " + sizeText(p.Machine.Disk) + " each"
	case p.Usage != nil:
		text += " with " + sizeText(p.Machine.Disk)
	}
	switch {
	case p.ControllersApart:
		text += ", and 3 small dedicated controllers."
	case p.Brokers == 1:
		text += ", which is also the controller."
	case p.Brokers == p.Controllers:
		text += ", which are also the controllers."
	case p.Controllers == 1:
		text += "; one of them is also the controller."
	default:
		text += "; 3 of them are also the controllers."
	}
	if p.Brokers > p.Needed {
		text += fmt.Sprintf(" The minimum is %s.", digits(float64(p.Needed)))
	}
	return text
}

func (p *Plan) writeLimits(b *strings.Builder) {
	var names, formulas int
	for _, l := range p.Limits {
		names, formulas = max(names, len(l.Name)), max(formulas, utf8.RuneCountInString(l.Formula))
	}
	for i, l := range p.Limits {
		n := digits(float64(l.Brokers))
		if i == 0 {
			n = counted(l.Brokers, "broker")
		}
		fmt.Fprintf(b, "  %-*s  %-*s  %s\n", names, l.Name, formulas, l.Formula, n)
	}
}

// cached is for how long the page cache should hold what a broker writes, so that readers slightly behind do not go to the disk.
const cached = 30 * time.Second

func (p *Plan) writeUsage(b *strings.Builder) {
	u, n := p.Usage, float64(p.Brokers)
	fmt.Fprintf(b, "At the peak a broker writes %s to its disk, receives %s, sends %s and uses %s.\n",
		rateText(u.DiskWrites/n), rateText(u.Received/n), rateText(u.Sent/n), counted(math.Ceil(100*u.Cores/n)/100, "core"))
	fmt.Fprintf(b, "Provision its volume with at least %s IOPS and %s, which includes headroom: it uses about %s IOPS.\n",
		digits(p.Volume.IOPS), rateText(p.Volume.Throughput), digits(math.Ceil(u.IOPS/n)))
	// Waiting requests take a quarter of the memory by default, at most 1 GiB, and their garbage half as much again.
	rest := u.Memory/n + u.Received/n*cached.Seconds()
	memory := min(rest/(1-1.5/4), rest+1.5*(1<<30))
	fmt.Fprintf(b, "Give it %s of memory or more: it takes %s, and the rest is for waiting requests and to cache %s of writes.\n",
		sizeText(math.Ceil(memory/gB)*gB), sizeText(u.Memory/n), spanText(cached))
}

func (p *Plan) writeYear(b *strings.Builder) {
	y := p.Year
	fmt.Fprintf(b, "A year: %s TB-months of disk, ", digits(y.DiskMonths/tB))
	if y.BucketMonths > 0 {
		fmt.Fprintf(b, "%s in the bucket, ", digits(y.BucketMonths/tB))
	}
	fmt.Fprintf(b, "%s broker hours, %s between zones", digits(y.BrokerHours), sizeText(y.BetweenZones))
	if y.RemoteReads > 0 {
		fmt.Fprintf(b, "; %s if consumers do not read in their own zone", sizeText(y.BetweenZones+y.RemoteReads))
	}
	b.WriteString(".\n")
	if len(p.Costs) == 0 {
		return
	}
	var total float64
	for _, c := range p.Costs {
		total += c.Amount
	}
	var items []string
	for _, c := range p.Costs {
		items = append(items, fmt.Sprintf("%s %s (%.0f %%)", c.Name, digits(c.Amount), 100*c.Amount/max(total, math.SmallestNonzeroFloat64)))
	}
	fmt.Fprintf(b, "At your prices that is %s: %s.\n", digits(total), strings.Join(items, ", "))
}

// Properties writes the settings of the brokers that follow from the plan.
func (p *Plan) Properties() string {
	var b strings.Builder
	set := func(key string, value any) { fmt.Fprintf(&b, "%s=%v\n", key, value) }
	l := p.load
	fmt.Fprintf(&b, "# %s\n# Add node.id, listeners, log.dirs and the controllers' addresses for each node.\n", p.headline())
	switch {
	case p.ControllersApart:
		b.WriteString("# The controllers get the same file with process.roles=controller.\n")
		set("process.roles", "broker")
	case p.Brokers > p.Controllers:
		fmt.Fprintf(&b, "# %s: process.roles=broker.\n", amount.Of(int64(p.Brokers-p.Controllers), "other node"))
		fallthrough
	default:
		set("process.roles", "broker,controller")
	}
	set("default.replication.factor", l.Replicas)
	set("min.insync.replicas", max(1, min(l.Replicas-1, 2))) // so that writes continue while a broker is away
	if l.Partitions == 0 {
		set("num.partitions", p.Partitions)
	}
	if l.Write > 0 {
		onDisk := l.Keep
		set("log.retention.ms", l.Keep.Milliseconds())
		if l.Local > 0 {
			onDisk = l.Local
			b.WriteString("# Name the bucket with rsm.config.storage.*, and create topics with remote.storage.enable=true.\n")
			set("remote.log.storage.system.enable", true)
			set("log.local.retention.ms", l.Local.Milliseconds())
		}
		b.WriteString("# Only whole segments are deleted. This keeps a slow partition from holding more than a tenth beyond its time.\n")
		set("log.roll.ms", min(max(onDisk/10, time.Minute), 7*day).Milliseconds())
	}
	if l.Replicas > 1 {
		b.WriteString("# With broker.rack on each node, consumers that set client.rack read in their own zone.\n")
		set("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector")
	}
	return b.String()
}
