package replication

import (
	"testing"
	"time"
)

// Each letter is a poll that takes 2 s, or a lease (L). The standings are "." for Serving, R and I.
func TestStanding(t *testing.T) {
	polls := map[rune]PeerPoll{
		'r': {Fenced: 1, Silent: 1, Superseded: 3},
		'f': {Fenced: 2},
		'u': {Unfenced: 2},
		'c': {Fenced: 1, Confirmed: 1},
		'd': {Fenced: 1, Unfenced: 1},
		'e': {Fenced: 1, Unfenced: 1, Superseded: 1},
		's': {Silent: 2},
		'a': {Silent: 2, LeadsUnreplicatedPartition: true},
		'-': {},
	}
	for _, row := range []struct{ name, polls, want string }{
		{"replaced until the lease returns", "rrL", "RR."},
		{"fenced without leaderships", "ffu", "RR."},
		{"one lost poll changes nothing", "rsr", "RRR"},
		{"the quorum is lost", "uuuu", "...."},
		{"a confirmed leader", "ccc", "..."},
		{"only epochs decide between the others", "dde", "..R"},
		{"a pause", "susu", "...."},
		{"isolated once", "ssssssssssssssssssssssssssssssssssss", ".IIIII.............................."},
		{"at most once a minute", "ssLssssssssssssssssssssssssssssss", ".I.............................II"},
		{"it has the only replica of a partition", "aaaa", "...."},
		{"no other broker runs", "----", "...."},
	} {
		j, got := FencingDetector{SessionTimeout: 2 * time.Second}, ""
		for i, letter := range row.polls {
			if p, ok := polls[letter]; ok {
				p.Begun = time.Duration(i) * 2 * time.Second
				p.Ended = p.Begun + 2*time.Second
				j.Polled(p)
			} else {
				j.ResetToServing()
			}
			got += string(".RI"[j.state])
		}
		if got != row.want {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
	if new(FencingDetector).Polled(PeerPoll{Fenced: 2, Ended: time.Millisecond}) != Serving {
		t.Error("a broker that is fenced for a moment sends its clients away")
	}
}
