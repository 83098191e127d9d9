package envelope

import "testing"

// An earlier transform may copy the column, so only the transform that hides it may take it out of the headers.
func TestAColumnThatATransformHidesIsStillMarked(t *testing.T) {
	for change, want := range map[string]string{
		"c 7,a,NaN": "{id:7} {id:7,v:a,n:null} __millrace.lost=n",
		"u 7,~,2":   "{id:7} {id:7,v:unsent,n:2} __millrace.unchanged=v",
	} {
		f, _ := newFrame("")
		f.HiddenColumns = func(string) []string { return []string{"v", "n"} }
		expect(t, change, show(t, apply(must(f.Table(orders())), nil, change), "after"), want)
	}
}
