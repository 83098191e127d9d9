package mytypes

import (
	"bytes"
	"cmp"
	_ "embed"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/japanese"
)

//go:embed amendments.txt
var amendments string

// amendmentsOf returns the characters of amendments.txt for a set, by their codes.
func amendmentsOf(name string) map[string]rune {
	all := map[string]rune{}
	value := func(digits string) int64 {
		n, _ := strconv.ParseInt(digits, 16, 64)
		return n
	}
	for line := range strings.Lines(amendments) {
		entries, found := strings.CutPrefix(line, name+" ")
		if !found {
			continue
		}
		for entry := range strings.FieldsSeq(entries) {
			codes, character, _ := strings.Cut(entry, ":")
			first, last, _ := strings.Cut(codes, "-")
			for code := value(first); code <= value(cmp.Or(last, first)); code++ {
				all[string(big.NewInt(code).Bytes())] = rune(value(character) + code - value(first))
			}
		}
	}
	return all
}

// legacy returns a character set that extends ASCII, and is no form of Unicode.
func legacy(name string, width int, e encoding.Encoding, collations string) *charset {
	amended := sync.OnceValue(func() map[string]rune { return amendmentsOf(name) })
	decoder := e.NewDecoder() // it has no state, and writes U+FFFD instead of failing
	return &charset{name, width, func(text []byte) (string, bool) {
		if !slices.ContainsFunc(text, func(c byte) bool { return c >= utf8.RuneSelf }) {
			return string(text), true
		}
		own := amended()
		out := make([]byte, 0, len(text)+len(text)/2+decodedMax)
		for len(text) > 0 {
			code := text[:min(codeLength(e, width, text), len(text))]
			if code[0] < utf8.RuneSelf {
				out = append(out, code[0])
			} else if r, ok := own[string(code)]; ok {
				out = utf8.AppendRune(out, r)
			} else {
				out = slices.Grow(out, decodedMax)
				n, _, _ := decoder.Transform(out[len(out):cap(out)], code, true)
				out = out[:len(out)+n]
			}
			text = text[len(code):]
		}
		return string(out), !bytes.Contains(out, []byte("\uFFFD"))
	}, collations}
}

// decodedMax bounds the bytes that one code gives, even if it is invalid.
const decodedMax = 4 * utf8.UTFMax

// codeLength returns the length of the first character of a text.
func codeLength(e encoding.Encoding, width int, text []byte) int {
	switch first := text[0]; {
	case width == 1, first < utf8.RuneSelf, e == japanese.ShiftJIS && 0xA0 <= first && first < 0xE0:
		return 1
	case width == 3 && first == 0x8F, width == 4 && len(text) > 1 && text[1] <= '9': // EUC-JP and GB 18030
		return width
	}
	return 2
}
