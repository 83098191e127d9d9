package maintenance

import (
	"cmp"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
)

const (
	// minInputs is the number of files that is worth a merge while their partition is still being written.
	minInputs = 5
	maxInputs = 1000
)

// choose returns the merges that are due among the files of one partition and schema.
//
// While the partition is being written, no input may have more rows than the others together. So each merge at least doubles the file that
// a row is in: a row is rewritten a logarithmic number of times, and a logarithmic number of files remains. The files of a quiet partition
// are merged regardless.
func choose(files []manifest.DataFile, targetBytes int64, quiet bool) (merges [][]manifest.DataFile) {
	files = slices.DeleteFunc(slices.Clone(files), func(f manifest.DataFile) bool { return f.Bytes > targetBytes/2 })
	slices.SortStableFunc(files, func(a, b manifest.DataFile) int { return cmp.Compare(a.Records, b.Records) })
	for {
		var count int
		var bytes, records int64
		for i, f := range files {
			bytes += f.Bytes
			if bytes > targetBytes || i == maxInputs {
				if count == 0 {
					count = i // no further file fits, so waiting for more would not help
				}
				break
			}
			if quiet && i > 0 || i+1 >= minInputs && f.Records <= records {
				count = i + 1
			}
			records += f.Records
		}
		if count < 2 {
			return merges
		}
		merges, files = append(merges, files[:count]), files[count:]
	}
}
