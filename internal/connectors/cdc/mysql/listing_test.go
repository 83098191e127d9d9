package mysql

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAListingWaitsForATableInASwap(t *testing.T) {
	for name, x := range map[string]struct {
		absent, took time.Duration
		tables       int
	}{
		"no swap":         {tables: 2},
		"a swap":          {absent: 300 * time.Millisecond, took: 400 * time.Millisecond, tables: 2},
		"a dropped table": {absent: time.Hour, took: 2 * time.Second, tables: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			all, err := listExpecting(t.Context(), tableSet{}.with(shop("t")...), func() ([]listedTable, error) {
				all := []listedTable{{relation: relation{"shop", "other"}}}
				if time.Since(began) >= x.absent {
					all = append(all, listedTable{relation: relation{"shop", "t"}})
				}
				return all, nil
			})
			if took := time.Since(began); err != nil || len(all) != x.tables || took != x.took {
				t.Errorf("%s: %v, %v after %v; want %d tables after %v", name, all, err, took, x.tables, x.took)
			}
		})
	}
}
