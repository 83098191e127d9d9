package jsonout

import (
	"bytes"
	"slices"
)

// Member is a member of a JSON object that represents a map.
type Member struct {
	Start int    // the offset of its name in the JSON
	Key   []byte // by which it is sorted
	end   int
}

// MemberBytes is the memory for sorting one member.
const MemberBytes = 48

// SortMembers orders the members at the end of b by their keys. Of several with one key it keeps the last. Commas stand between the
// members, and a key may be a part of b. It returns the JSON and the members that remain.
func SortMembers(b []byte, members []Member) ([]byte, []Member) {
	sorted := true
	for i := 1; i < len(members) && sorted; i++ {
		sorted = bytes.Compare(members[i-1].Key, members[i].Key) < 0
	}
	if sorted {
		return b, members
	}
	first, end := members[0].Start, len(b)
	slices.Reverse(members)
	for i := range members {
		members[i].end, end = end, members[i].Start-len(",")
	}
	slices.SortStableFunc(members, func(x, y Member) int { return bytes.Compare(x.Key, y.Key) })
	members = slices.CompactFunc(members, func(x, y Member) bool { return bytes.Equal(x.Key, y.Key) })
	unsorted := bytes.Clone(b[first:])
	b = b[:first]
	for _, m := range members {
		b = append(append(b, unsorted[m.Start-first:m.end-first]...), ',')
	}
	return b[:len(b)-len(",")], members
}

// OpenMap begins an object whose members are sorted. Its result is for CloseMap.
func (t *Text) OpenMap() int {
	t.Byte('{')
	return len(t.members)
}

// Member writes the colon after a member's name, and records the member for sorting. start is the offset of the name in B. With a nil key,
// the member is sorted by its name as written.
func (t *Text) Member(start int, key []byte) {
	if key == nil {
		key = t.B[start+1 : len(t.B)-1]
	}
	t.Account.Take(MemberBytes)
	t.members = append(t.members, Member{Start: start, Key: key})
	t.Byte(':')
}

// CloseMap sorts and ends an object whose members are complete. It returns them, and they are valid until the next call of Member.
func (t *Text) CloseMap(opened int) []Member {
	members := t.members[opened:]
	t.members = t.members[:opened]
	if t.dropped == 0 && len(members) > 1 && t.Account.Step(len(t.B)-members[0].Start) {
		t.B, members = SortMembers(t.B, members)
	}
	t.Byte('}')
	return members
}
