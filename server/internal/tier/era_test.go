package tier

import (
	"slices"
	"testing"
)

// Each era has its own objects. A deletion, however late, takes only those of its own era and of earlier ones.
func TestADeletionLeavesLaterErasAlone(t *testing.T) {
	eras := []Era{{0, 0}, {0, 9}, {0, 10}, {1, 0}, {1, 9}, {1, 10}, {2, 0}, {10, 0}}
	for deleter, want := range map[Era][]Era{
		{0, 0}:  eras[1:],
		{0, 10}: {{0, 0}, {1, 0}, {1, 9}, {1, 10}, {2, 0}, {10, 0}},
		{1, 9}:  {{0, 10}, {1, 0}, {1, 10}, {2, 0}, {10, 0}},
		{2, 0}:  {{0, 9}, {0, 10}, {1, 9}, {1, 10}, {10, 0}},
	} {
		tier, l := open(t, NewMemory()), (&local{}).grow(1, 3)
		loaded := func(e Era) *Partition {
			p := tier.Partition(orders, ordersID, e)
			must(t, p.Load(t.Context(), l.view()))
			return p
		}
		for _, e := range eras {
			p := loaded(e)
			if !p.Empty() {
				t.Errorf("the new era %v has objects", e)
			}
			upload(t, p, l.segment(0, 3, 1))
		}
		must(t, tier.Partition(orders, ordersID, deleter).Delete(t.Context()))
		if left := slices.DeleteFunc(slices.Clone(eras), func(e Era) bool { return loaded(e).Empty() }); !slices.Equal(left, want) {
			t.Errorf("a deletion in the era %v leaves %v, want %v", deleter, left, want)
		}
	}
}
