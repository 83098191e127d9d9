package jdbc

import "github.com/millrace-io/millrace/connect"

// argumentBlock holds the texts of many arguments in one allocation. A full block is replaced and never reused, so an argument stays valid
// as long as its statement.
type argumentBlock []byte

const (
	argumentBlockSize = 16 << 10
	numberTextSize    = 32 // enough for an int64 or a float64
)

// text returns a copy of a text, which is not nil.
func (b *argumentBlock) text(text string) []byte {
	if len(text) > argumentBlockSize/16 {
		return []byte(text)
	}
	return b.keep(append(b.free(len(text)), text...))
}

// number returns the text of a number.
func (b *argumentBlock) number(v connect.Value) []byte {
	if text, long := v.ExactNumber(); long {
		return b.text(text)
	}
	return b.keep(v.AppendExactString(b.free(numberTextSize)))
}

// free returns the unused end of the block, which has space for size bytes.
func (b *argumentBlock) free(size int) []byte {
	if cap(*b)-len(*b) <= size {
		*b = make([]byte, 0, argumentBlockSize)
	}
	return (*b)[len(*b):]
}

// keep takes the text that has been appended to the result of free.
func (b *argumentBlock) keep(text []byte) []byte {
	*b = (*b)[:len(*b)+len(text)]
	return text[:len(text):len(text)]
}
