package binlog

import (
	"cmp"
	"strconv"
	"strings"
)

// firstOffset is where the events of a file begin.
const firstOffset = 4

// Position is a position in the binlog of one server.
type Position struct {
	File   string
	Offset int64
}

func (p Position) String() string { return p.File + ":" + strconv.FormatInt(p.Offset, 10) }

// Compare orders positions by the number of the file, which can outgrow its six digits, and then by the offset.
func (p Position) Compare(o Position) int {
	a, b := p.File[strings.LastIndexByte(p.File, '.')+1:], o.File[strings.LastIndexByte(o.File, '.')+1:]
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b), cmp.Compare(p.Offset, o.Offset))
}
