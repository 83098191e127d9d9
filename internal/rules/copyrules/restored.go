package copyrules

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
)

// RestoreLinkPrefix begins the name of the link through which a restore copies its topics.
const RestoreLinkPrefix = "restore-"

// LineageAt is where the bytes begin that the id of a restored topic shares with its original. Other links keep the whole id.
const LineageAt = 12

// Related reports whether two topics have the same original.
func Related(a, b kafka.TopicID) bool { return slices.Equal(a[LineageAt:], b[LineageAt:]) }
