package ordered

import (
	"cmp"
	"slices"
	"sync"
	"testing"
)

// numbers returns a tree of several levels, and its items.
func numbers() (Tree[int], []int) {
	tree, items := New(cmp.Less[int]), make([]int, 5000)
	for i := range items {
		items[i] = i
		tree.ReplaceOrInsert(i)
	}
	return tree, items
}

func TestAWriteToATreeOrItsCloneLeavesTheOtherAlone(t *testing.T) {
	original, items := numbers()
	clone := original.Clone()
	original.Delete(0)
	clone.Delete(len(items) - 1)
	if !slices.Equal(slices.Collect(original.Ascend), items[1:]) || !slices.Equal(slices.Collect(clone.Ascend), items[:len(items)-1]) {
		t.Error("a tree shows the write to the other")
	}
}

func TestSuccessorsAreMadeWhileTheTreeIsRead(t *testing.T) {
	original, items := numbers()
	var wg sync.WaitGroup
	for gone := range 4 {
		wg.Go(func() {
			next := original.Successor()
			next.Delete(gone)
			if _, found := next.Get(gone); found || next.Len() != len(items)-1 {
				t.Errorf("the successor without %d has %d items", gone, next.Len())
			}
			if !slices.Equal(slices.Collect(original.Ascend), items) {
				t.Error("the tree shows the write to its successor")
			}
		})
	}
	wg.Wait()
}
