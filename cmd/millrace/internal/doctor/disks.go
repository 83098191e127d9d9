package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/host"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/moves"
	"github.com/millrace-io/millrace/kafka"
)

// disks asks all brokers for their log directories.
func disks(ctx context.Context, c *command.Cluster, brokers []kmsg.MetadataResponseBroker) (findings []finding) {
	var dirs []moves.Dir
	for _, b := range brokers {
		bounded, cancel := context.WithTimeout(ctx, cluster.ReachTime)
		some, err := moves.LogsOf(bounded, c.Client, b.NodeID, []kafka.TopicPartition{}) // without replicas
		cancel()
		if err != nil {
			text := fmt.Sprintf("broker %d does not describe its log directories: %v", b.NodeID, faults.Explain(err))
			findings = append(findings, finding{isSkipped, "disks", text, ""})
			continue
		}
		dirs = append(dirs, some...)
	}
	return append(findings, judgeDisks(dirs)...)
}

// judgeDisks judges whether log directories are online and have room.
func judgeDisks(dirs []moves.Dir) (findings []finding) {
	slices.SortFunc(dirs, func(a, b moves.Dir) int { return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Path, b.Path)) })
	for _, d := range dirs {
		f := finding{Level: isFine, About: "disks"}
		where := fmt.Sprintf("%s of broker %d", d.Path, d.Broker)
		switch {
		case d.Err != nil:
			f.Level, f.Text = isBroken, fmt.Sprintf("%s is offline: %v", where, d.Err)
			f.Advice = "the broker's log says why; repair the disk and restart the broker"
		case d.Total <= 0 || d.Free < 0: // before KIP-827, or not known
			f.Text = where + " is online"
		default:
			f.Text = fmt.Sprintf("%s has %s of %s free", where, command.Size(d.Free), command.Size(d.Total))
			if f.Level = host.RoomLevel(d.Free, d.Total); f.Level != isFine {
				f.Advice = host.RoomAdvice
			}
		}
		findings = append(findings, f)
	}
	return findings
}
