package share

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// Key names a share partition: a partition as one share group reads it.
type Key struct {
	Group     string
	Topic     kafka.TopicID
	Partition int32
}

// String is the key as FindCoordinator has it, GROUP:TOPICID:PARTITION. Its hash says where the state is stored.
func (k Key) String() string {
	return k.Group + ":" + k.Topic.String() + ":" + strconv.Itoa(int(k.Partition))
}

// ParseKey reads what String has written.
func ParseKey(text string) (Key, error) {
	wrong := func(what string) (Key, error) {
		return Key{}, kafka.InvalidRequest.Errorf("%q names no share partition, since %s: it must be GROUP:TOPICID:PARTITION", text, what)
	}
	rest, partition, ok := strings.CutLast(text, ":") // the name of a group may have colons too
	group, id, ok2 := strings.CutLast(rest, ":")
	if !ok || !ok2 {
		return wrong("it has fewer than three parts")
	}
	topic, err := kafka.ParseUUID(id)
	n, numberErr := strconv.ParseInt(partition, 10, 32)
	switch {
	case strings.TrimSpace(group) == "":
		return wrong("its group is empty")
	case err != nil:
		return wrong(err.Error())
	case numberErr != nil || n < 0:
		return wrong(strconv.Quote(partition) + " is not the number of a partition")
	}
	return Key{group, topic, int32(n)}, nil
}

// In is the partition of Topic that stores the state, given the number of partitions.
func (k Key) In(partitions int) int32 { return coordinator.PartitionOf(k.String(), partitions) }

func (k Key) compare(other Key) int {
	return cmp.Or(strings.Compare(k.Group, other.Group), k.Topic.Compare(other.Topic), cmp.Compare(k.Partition, other.Partition))
}
