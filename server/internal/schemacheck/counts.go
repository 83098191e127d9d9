package schemacheck

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/server/internal/clientstats"
)

// maxUsers bounds the users of a topic that have counts of their own, and so the series of their metrics.
const maxUsers = 16

// counts are those of one topic on this broker, since it started or the topic got validation.
type counts struct {
	mu        sync.Mutex
	users     map[string]UserCounts
	unchecked int64
}

// UserCounts are the invalid records that one user has sent to a topic.
type UserCounts struct {
	User               string // a name, or clientstats.OtherUsers
	Rejected, Reported int64
	Last               time.Time
	// Example describes a violation of the last batch, without any content of the record.
	Example string
}

// Empty reports whether there is nothing to count.
func (v *Verdict) Empty() bool { return v.invalid == 0 && v.unchecked == 0 }

// Count adds the verdict on a principal's batch to the topic's counts.
func (t *Topic) Count(principal string, v Verdict) {
	c := t.counts
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unchecked += v.unchecked; v.invalid == 0 {
		return
	}
	name, isUser := strings.CutPrefix(principal, "User:")
	if _, listed := c.users[name]; !isUser || !utf8.ValidString(name) || !listed && len(c.users) >= maxUsers {
		name = clientstats.OtherUsers
	}
	u := c.users[name]
	if v.Err != nil {
		u.Rejected += v.invalid
	} else {
		u.Reported += v.invalid
	}
	u.User, u.Last, u.Example = name, time.Now(), v.example
	if c.users == nil {
		c.users = make(map[string]UserCounts)
	}
	c.users[name] = u
}

// Status is what a broker knows about the validation of a topic.
type Status struct {
	Topic   string
	Mode    contract.Mode
	Subject string // empty without a contract
	Users   []UserCounts
	// Unchecked counts the records that the reporting mode has stored without a verdict.
	Unchecked int64
	// Problem says why schemas of the contract cannot be loaded or used, or is nil.
	Problem error
}

// Statuses describes the topics with validation, in the order of their names and those of their users. The validator may be nil.
func (v *Validator) Statuses() (all []Status) {
	if v == nil {
		return nil
	}
	for name, t := range v.all() {
		s := Status{Topic: name, Mode: t.mode}
		if t.subject != nil {
			s.Subject, s.Problem = t.subject.name, t.subject.problem()
		}
		t.counts.mu.Lock()
		s.Users = slices.SortedFunc(maps.Values(t.counts.users), func(a, b UserCounts) int { return cmp.Compare(a.User, b.User) })
		s.Unchecked = t.counts.unchecked
		t.counts.mu.Unlock()
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Compare(a.Topic, b.Topic) })
	return all
}
