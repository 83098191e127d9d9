package finding

import (
	"testing"
	"time"
)

func TestTheClocksOutsideTheMajorityAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		seconds []time.Duration
		want    string
	}{
		"one node":              {[]time.Duration{0}, ""},
		"small offsets":         {[]time.Duration{0, -2, 8}, ""},
		"one is behind":         {[]time.Duration{0, -600, 0}, "node/1 "},
		"the observer is wrong": {[]time.Duration{0, 600, 601}, "node/0 "},
		"two nodes disagree":    {[]time.Duration{0, 11}, "node/0 node/1 "},
		"two of five":           {[]time.Duration{0, 0, 0, 60, 60}, "node/3 node/4 "},
	} {
		view := View{Now: time.Now(), Nodes: []NodeView{{ID: 9}}} // an earlier release tells no time
		for id, offset := range c.seconds {
			view.Nodes = append(view.Nodes, NodeView{ID: int32(id), ClockOffset: new(offset * time.Second)})
		}
		got := ""
		for _, f := range view.Evaluate() {
			got += f.Subject + " "
		}
		if got != c.want {
			t.Errorf("%s: named %q, want %q", name, got, c.want)
		}
	}
}
