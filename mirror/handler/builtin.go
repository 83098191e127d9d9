package handler

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/system/work"
)

// This file has the built-in message handlers: rename, filter, header and route. Each is a function that parses its part of
// message.handler.args and returns a step, which is applied to every record. A step passes a record on by calling write, and drops it by
// not calling it.

// rename gives topics other names: FROM=TO …, where FROM is a regular expression for the whole name and TO may have its groups as $1.
func rename(args string) (step, error) {
	type rule struct {
		from *regexp.Regexp
		to   string
	}
	var rules []rule
	for _, word := range strings.Fields(args) {
		from, to, is := strings.Cut(word, "=")
		if !is || from == "" || to == "" {
			return step{}, fmt.Errorf("%q is not FROM=TO, as in orders=orders-v2 or (.*)-eu=$1", word)
		}
		r, err := work.SettingPattern("^(?:" + from + ")$")
		if err != nil {
			return step{}, err
		}
		rules = append(rules, rule{r, to})
	}
	if len(rules) == 0 {
		return step{}, errors.New("its argument is missing: FROM=TO …, as in orders=orders-v2")
	}
	rename := func(topic string) string {
		for _, r := range rules {
			if at := r.from.FindStringSubmatchIndex(topic); at != nil {
				return string(r.from.ExpandString(nil, r.to, topic, at))
			}
		}
		return topic
	}
	known := map[string]string{} // a handler runs in one goroutine
	return step{
		do: func(r *kgo.Record, write func(*kgo.Record)) {
			to, is := known[r.Topic]
			if !is {
				to = rename(r.Topic)
				known[r.Topic] = to
			}
			r.Topic = to
			write(r)
		},
		topics: func(topic string) (string, string) { return rename(topic), "" },
	}, nil
}

// filter keeps the records that meet all conditions.
func filter(args string) (step, error) {
	all, err := conditions(strings.Fields(args))
	if err == nil && len(all) == 0 {
		err = errors.New("its argument is missing: " + conditionForm)
	}
	return step{do: func(r *kgo.Record, write func(*kgo.Record)) {
		if all.met(r) {
			write(r)
		}
	}}, err
}

// header adds a header: NAME=VALUE.
func header(args string) (step, error) {
	name, value, is := strings.Cut(args, "=")
	if !is || name == "" {
		return step{}, fmt.Errorf("%q is not NAME=VALUE, as in region=eu", args)
	}
	add := kgo.RecordHeader{Key: strings.TrimSpace(name), Value: []byte(strings.TrimSpace(value))}
	return step{do: func(r *kgo.Record, write func(*kgo.Record)) {
		r.Headers = append(slices.Clip(r.Headers), add)
		write(r)
	}}, nil
}

// route sends the records that meet all conditions to another topic: CONDITION … TOPIC. {topic} is replaced with their original topic.
func route(args string) (step, error) {
	words := strings.Fields(args)
	if len(words) < 2 {
		return step{}, errors.New("its argument is CONDITION … TOPIC, as in header.region=eu {topic}-eu, where a " + conditionForm)
	}
	all, err := conditions(words[:len(words)-1])
	to := func(topic string) string { return strings.ReplaceAll(words[len(words)-1], "{topic}", topic) }
	return step{
		do: func(r *kgo.Record, write func(*kgo.Record)) {
			if all.met(r) {
				r.Topic = to(r.Topic)
			}
			write(r)
		},
		topics: func(topic string) (string, string) { return topic, to(topic) },
	}, err
}

// condition compares a part of a record with a regular expression.
type condition struct {
	part   string // topic, key, value, or the name of a header after header.
	not    bool
	wanted *regexp.Regexp
}

type allOf []condition

const conditionForm = "condition is PART=REGEX or PART!=REGEX, where PART is topic, key, value or header.NAME, and REGEX is for the whole of it"

func conditions(words []string) (all allOf, err error) {
	for _, word := range words {
		part, text, is := strings.Cut(word, "=")
		part, not := strings.CutSuffix(part, "!")
		if name, header := strings.CutPrefix(part, "header."); !is || part != "topic" && part != "key" && part != "value" && !(header && name != "") {
			return nil, fmt.Errorf("%q is no condition: a %s", word, conditionForm)
		}
		wanted, err := work.SettingPattern("(?s)^(?:" + text + ")$")
		if err != nil {
			return nil, err
		}
		all = append(all, condition{part, not, wanted})
	}
	return all, nil
}

func (all allOf) met(r *kgo.Record) bool {
	for i := range all {
		if all[i].matches(r) == all[i].not {
			return false
		}
	}
	return true
}

// matches reports whether the condition's part of a record matches. A null key or value and a missing header never match.
func (c *condition) matches(r *kgo.Record) bool {
	switch c.part {
	case "topic":
		return c.wanted.MatchString(r.Topic)
	case "key":
		return r.Key != nil && c.wanted.Match(r.Key)
	case "value":
		return r.Value != nil && c.wanted.Match(r.Value)
	}
	for _, h := range slices.Backward(r.Headers) { // the last of a name counts, as with Java's lastHeader
		if h.Key == c.part[len("header."):] {
			return h.Value != nil && c.wanted.Match(h.Value)
		}
	}
	return false
}
