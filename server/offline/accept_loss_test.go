package offline

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// tieredNode has the only replica of the tiered partition t-0, which ended at offset 4. Each of its segments has one record.
func tieredNode(t *testing.T, localStart int64, segments []int64) (*stopped, *checking) {
	t.Helper()
	id, on := kafka.TopicID{15: 9}, "true"
	d := metadata.NewDelta(metadata.Empty())
	for _, r := range []wire.Message{
		&wire.TopicRecord{Name: "t", TopicID: id},
		&wire.PartitionRecord{TopicID: id, Replicas: []int32{1}},
		&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: "remote.storage.enable", Value: &on},
	} {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	disk := vfs.NewMem()
	write(t, disk, "/d/recovery-point-offset-checkpoint", "0\n1\nt 0 4\n")
	write(t, disk, "/d/"+startsCheckpoint, fmt.Sprintf("0\n1\nt 0 %d\n", localStart))
	for _, base := range segments {
		o := record.NewBuilderOptions()
		o.BaseOffset, o.LeaderEpoch = base, 0
		b := record.NewBuilder(o)
		b.Append(record.Record{Value: []byte("v")})
		write(t, disk, fmt.Sprintf("/d/t-0/%020d.log", base), string(b.Build(nil)))
	}
	s := &stopped{nodeID: 1, dirs: []*stoppedDir{{path: "/d"}}, image: d.Apply(3, 1, 0)}
	c := &checking{ctx: t.Context(), o: CheckOptions{FS: disk}, image: s.image, floors: map[string]floors{}}
	if err := c.readFloors("/d", logdir.JournalState{}); err != nil {
		t.Fatal(err)
	}
	return s, c
}

func TestAcceptLossRefusesToHideTieredRecords(t *testing.T) {
	const moveDirectory = "move the partition's directory"
	for name, row := range map[string]struct {
		localStart     int64
		segments       []int64
		want, ifForced string
	}{
		"complete":                       {0, []int64{0, 1, 2, 3}, "loses []", "loses []"},
		"without its first segments":     {0, []int64{2, 3}, "loses [{0 1}]", "loses [{0 1}]"},
		"without a directory":            {2, nil, "loses [{2 3}]", "loses [{2 3}]"},
		"empty and without a directory":  {4, nil, "loses []", "loses []"},
		"without a middle segment":       {0, []int64{0, 1, 3}, "base offsets up to 2", "loses [{2 2}]"},
		"an older copy":                  {0, []int64{0, 1}, moveDirectory, "loses [{2 3}]"},
		"a copy below the local start":   {3, []int64{0, 1}, moveDirectory, moveDirectory},
		"a copy of a fully uploaded log": {4, []int64{0, 1}, moveDirectory, moveDirectory},
	} {
		for force, want := range map[bool]string{false: row.want, true: row.ifForced} {
			s, c := tieredNode(t, row.localStart, row.segments)
			p, err := s.planLoss(c, "t-0", AcceptLossOptions{Force: force})
			got := fmt.Sprint(err)
			if err == nil {
				got = fmt.Sprint("loses ", p.Lost)
			}
			if !strings.Contains(got, want) {
				t.Errorf("%s, force %t: %s, want %q", name, force, got, want)
			}
		}
	}
}

func TestAcceptLossRefusesRecordsThatAnotherReplicaMayHave(t *testing.T) {
	const refusal = "lacks the offsets 0 to 1, and the out-of-sync replica on node 2 may have them"
	for name, row := range map[string]struct {
		segments []int64
		allowed  AcceptLossOptions
		want     string
	}{
		"complete":         {[]int64{0, 1, 2, 3}, AcceptLossOptions{}, "loses []"},
		"damaged":          {[]int64{2, 3}, AcceptLossOptions{}, refusal},
		"forced":           {[]int64{2, 3}, AcceptLossOptions{Force: true}, refusal},
		"replicas ignored": {[]int64{2, 3}, AcceptLossOptions{IgnoreReplicas: true}, "loses [{0 1}]"},
	} {
		s, c := tieredNode(t, 0, row.segments)
		d := metadata.NewDelta(s.image)
		if err := d.Replay(&wire.PartitionRecord{TopicID: s.image.Topic("t").ID, Replicas: []int32{1, 2}, Isr: []int32{1}}); err != nil {
			t.Fatal(err)
		}
		s.image = d.Apply(4, 1, 0)
		p, err := s.planLoss(c, "t-0", row.allowed)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint("loses ", p.Lost)
		}
		if !strings.Contains(got, row.want) {
			t.Errorf("%s: %s, want %q", name, got, row.want)
		}
	}
}
