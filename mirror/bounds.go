package mirror

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
)

// bounds asks where the partitions of topics begin, and where their committed records end. A partition without an answer is an error
// here: kadm lists it at offset -1, which would be taken for an offset to resume at.
func bounds(ctx context.Context, admin *kadm.Client, topics ...string) (starts, ends kadm.ListedOffsets, err error) {
	if len(topics) == 0 { // which kadm takes for all
		return nil, nil, nil
	}
	var err1, err2 error
	concurrently(
		func() { starts, err1 = admin.ListStartOffsets(ctx, topics...) },
		func() { ends, err2 = admin.ListCommittedOffsets(ctx, topics...) },
	)
	return starts, ends, errors.Join(err1, err2, starts.Error(), ends.Error())
}
