package binlog

import (
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"strings"
)

// MySQL's binary form of a set has tags only if it needs them, since servers before 8.3 do not know them.
//
//	without tags   sources (8)         │ for each: UUID (16) │       spans (8) │ for each: first (8) │ last + 1 (8)
//	with tags      1 │ sources (6) │ 1 │ for each: UUID (16) │ tag │ spans (8) │ ...
const (
	withTags = 1<<56 | 1
	uuidSize = 16
)

func (s GTIDSet) binary() []byte {
	tagged := slices.ContainsFunc(s.spans, func(n span) bool { return strings.Contains(n.source, ":") })
	out := make([]byte, 8)
	var sources uint64
	for from := 0; from < len(s.spans); sources++ {
		to := s.search(s.spans[from].source, math.MaxUint64)
		uuid, tag, _ := strings.Cut(s.spans[from].source, ":")
		out, _ = hex.AppendDecode(out, []byte(strings.ReplaceAll(uuid, "-", ""))) // checked when it was parsed
		if tagged {
			out = append(append(out, byte(len(tag)<<1)), tag...)
		}
		out = binary.LittleEndian.AppendUint64(out, uint64(to-from))
		for _, n := range s.spans[from:to] {
			out = binary.LittleEndian.AppendUint64(out, n.first)
			out = binary.LittleEndian.AppendUint64(out, n.last+1)
		}
		from = to
	}
	if tagged {
		sources = sources<<8 | withTags
	}
	binary.LittleEndian.PutUint64(out, sources)
	return out
}

func (c *cursor) gtidSet() (s GTIDSet) {
	sources := c.uint(8)
	tagged := sources&withTags == withTags
	if tagged {
		sources = (sources &^ withTags) >> 8
	}
	for ; sources > 0 && !c.bad; sources-- {
		uuid := c.take(uuidSize)
		var tag []byte
		if tagged {
			tag = c.take(int(c.varying()))
		}
		source := string(appendSource(nil, uuid, tag))
		for n := c.uint(8); n > 0 && !c.bad; n-- {
			if !s.addSpan(span{source, c.uint(8), c.uint(8) - 1}) {
				c.fail()
			}
		}
	}
	return s
}

// gtidList reads MariaDB's list. It has an entry for each server of a domain, and the latest comes last.
//
//	count (28 bits) │ flags (4 bits) │ for each: domain (4) │ server id (4) │ number (8)
func (c *cursor) gtidList() (s GTIDSet) {
	for n := c.uint(4) & (1<<28 - 1); n > 0 && !c.bad; n-- {
		s.Add(GTID{Domain: uint32(c.uint(4)), Server: uint32(c.uint(4)), Number: c.uint(8)})
	}
	return s
}

func appendSource(dst, uuid, tag []byte) []byte {
	c := cursor{rest: uuid}
	for _, size := range [...]int{4, 2, 2, 2} {
		dst = append(hex.AppendEncode(dst, c.take(size)), '-')
	}
	dst = hex.AppendEncode(dst, c.rest)
	if len(tag) > 0 {
		dst = append(append(dst, ':'), tag...)
	}
	return dst
}
