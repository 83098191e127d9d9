package pipeline

import "testing"

func TestACommentEndsAtEveryKindOfLineEnd(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		tree, err := Parse("", "# drops all"+end+"filter { drop {} }"+end)
		if err != nil || len(tree.Sections) != 1 {
			t.Errorf("with %q, the tree is %v: %v", end, tree, err)
		}
	}
}
