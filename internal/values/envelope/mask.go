package envelope

import (
	"cmp"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/millrace-io/millrace/connect"
)

// mask hides or shortens the values of some columns. Unlike Debezium's, it neither truncates nor hashes Column.Unavailable, which a sink
// would then take for a value.
type mask struct {
	setting   string // its key, without the salt
	columns   columnPatterns
	param     connect.Param // marks the schemas of the columns
	truncates bool          // it shortens bytes and text to length
	length    int
	constant  bool // its result does not depend on the value
	apply     func(c *Column, v connect.Value) connect.Value
}

var (
	lengthKey = regexp.MustCompile(`^column\.(mask\.with|truncate\.to)\.(\d{1,9})\.chars$`)
	hashKey   = regexp.MustCompile(`^column\.mask\.hash\.(v2\.)?([^.]+)\.with\.salt\.(.+)$`)
	masked    = connect.Param{Key: "masked", Value: "true"}

	hashes = map[string]func() hash.Hash{
		"MD5": md5.New, "SHA-1": sha1.New, "SHA-224": sha256.New224, "SHA-256": sha256.New, "SHA-384": sha512.New384,
		"SHA-512": sha512.New, "SHA-512/224": sha512.New512_224, "SHA-512/256": sha512.New512_256,
		"SHA3-256": func() hash.Hash { return sha3.New256() }, "SHA3-512": func() hash.Hash { return sha3.New512() },
	}
)

const asterisksMax = 1 << 16

func checkMasks(c connect.Config) error {
	_, err := parseMasks(c)
	return err
}

// parseMasks returns the masks in the order of their keys, which puts those that hide before those that shorten.
// A misspelled key is an error, because it would publish what the user wants to hide.
func parseMasks(c connect.Config) (masks []mask, err error) {
	props := c.Map()
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if !strings.HasPrefix(key, "column.mask.") && !strings.HasPrefix(key, "column.truncate.") {
			continue
		}
		m, err := parseMask(key)
		if err == nil {
			m.columns.Patterns, err = ParsePatterns(props[key])
		}
		m.setting, _, _ = strings.Cut(key, ".salt.")
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.setting, err)
		}
		masks = append(masks, m)
	}
	return masks, nil
}

func parseMask(key string) (mask, error) {
	if parts := hashKey.FindStringSubmatch(key); parts != nil {
		return hashMask(parts[2], parts[3], parts[1] == "")
	}
	parts := lengthKey.FindStringSubmatch(key)
	if parts == nil {
		return mask{}, errors.New("write column.mask.with.N.chars, column.truncate.to.N.chars or column.mask.hash.v2.ALGORITHM.with.salt.SALT")
	}
	n, _ := strconv.Atoi(parts[2])
	if parts[1] == "truncate.to" {
		truncate := func(c *Column, v connect.Value) connect.Value {
			if v.Equal(c.Unavailable) {
				return v
			}
			return truncate(v, n)
		}
		return mask{param: connect.Param{Key: "truncateLength", Value: strconv.Itoa(n)}, truncates: true, length: n, apply: truncate}, nil
	}
	if n > asterisksMax {
		return mask{}, fmt.Errorf("a mask has at most %d characters", asterisksMax)
	}
	asterisks := connect.StringValue(strings.Repeat("*", n))
	return mask{param: masked, constant: true, apply: func(*Column, connect.Value) connect.Value { return asterisks }}, nil
}

// truncate keeps n bytes, or n UTF-16 units of a text. It never splits a character.
func truncate(v connect.Value, n int) connect.Value {
	if b := v.Bytes(); len(b) > n {
		return connect.BytesValue(b[:n])
	}
	for at, r := range v.Str() {
		if n -= utf16.RuneLen(r); n < 0 {
			return connect.StringValue(v.Str()[:at])
		}
	}
	return v
}

func hashMask(algorithm, salt string, serialized bool) (mask, error) {
	newHash := hashes[strings.ToUpper(algorithm)]
	if newHash == nil {
		return mask{}, fmt.Errorf("choose one of the algorithms %s", strings.Join(slices.Sorted(maps.Keys(hashes)), ", "))
	}
	return mask{param: masked, apply: func(c *Column, v connect.Value) connect.Value {
		if v.IsNull() || v.Equal(c.Unavailable) {
			return v
		}
		h := newHash()
		h.Write([]byte(salt))
		if serialized {
			h.Write(javaSerialized(v.Str()))
		} else {
			h.Write([]byte(v.Str()))
		}
		sum := hex.EncodeToString(h.Sum(nil))
		return truncate(connect.StringValue(sum), cmp.Or(max(c.Length, 0), len(sum)))
	}}, nil
}

// javaSerialized returns a string as Java's ObjectOutputStream writes it. The hashes without v2 are of these bytes.
//
//	AC ED 00 05 | 74, length (2) or 7C, length (8) | each UTF-16 unit in UTF-8, and NUL in two bytes
func javaSerialized(s string) []byte {
	var text []byte
	for _, c := range javaChars(s) {
		switch {
		case c > 0 && c < 0x80:
			text = append(text, byte(c))
		case c < 0x800:
			text = append(text, 0xC0|byte(c>>6), 0x80|byte(c&0x3F))
		default:
			text = append(text, 0xE0|byte(c>>12), 0x80|byte(c>>6&0x3F), 0x80|byte(c&0x3F))
		}
	}
	if len(text) > 0xFFFF {
		return append(binary.BigEndian.AppendUint64([]byte{0xAC, 0xED, 0, 5, 0x7C}, uint64(len(text))), text...)
	}
	return append(binary.BigEndian.AppendUint16([]byte{0xAC, 0xED, 0, 5, 0x74}, uint16(len(text))), text...)
}
