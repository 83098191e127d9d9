package protobuf

import (
	"bytes"
	"encoding/hex"
	"regexp"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"google.golang.org/protobuf/proto"
)

// Confluent's converter takes the package from the name of a Connect schema, such as shop-db.public.2024_orders. The parser accepts only
// identifiers, so each part that is not an identifier is passed to it as escapeMark and the part's bytes in hexadecimal.
const escapeMark = "_escaped_"

var (
	tokenPattern   = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?|//.*|/\*(?s:.*?)(?:\*/|$)|[\w.][\w.-]*`)
	numberPattern  = regexp.MustCompile(`^(?:0[xX][[:xdigit:]]+|(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d*)?[fF]?)$`)
	escapedPattern = regexp.MustCompile(escapeMark + `[0-9a-f]+`)
)

// parseEscaped parses a source that the parser has refused, if a package in it has a part that is no identifier. Otherwise it returns
// the refusal.
func parseEscaped(name, source string, refusal error) (parser.Result, layout, error) {
	escaped := tokenPattern.ReplaceAllStringFunc(source, escapeName)
	if escaped == source || strings.Contains(source, escapeMark) {
		return nil, 0, refusal
	}
	parsed, written, err := parseSource(name, escaped)
	if err != nil {
		return nil, 0, err
	}
	file := parsed.FileDescriptorProto()
	unescape(file.Package)
	for _, element := range elements(file) {
		for _, typeName := range typeNames(element) {
			unescape(typeName)
		}
		for _, option := range uninterpreted(element) {
			for _, part := range option.Name {
				unescape(part.NamePart)
			}
		}
	}
	// What is still escaped is the name of a message or a field, which Java's library refuses too.
	if b, err := proto.Marshal(file); err != nil || bytes.Contains(b, []byte(escapeMark)) {
		return nil, 0, refusal
	}
	return parsed, written, nil
}

// escapeName leaves strings, comments and numbers as they are.
func escapeName(token string) string {
	if strings.ContainsAny(token[:1], `"'/`) || numberPattern.MatchString(token) {
		return token
	}
	parts := strings.Split(token, ".")
	for i, part := range parts {
		if strings.Contains(part, "-") || part != "" && part[0] >= '0' && part[0] <= '9' {
			parts[i] = escapeMark + hex.EncodeToString([]byte(part))
		}
	}
	return strings.Join(parts, ".")
}

func unescape(name *string) {
	if name == nil {
		return
	}
	*name = escapedPattern.ReplaceAllStringFunc(*name, func(escaped string) string {
		part, _ := hex.DecodeString(escaped[len(escapeMark):]) // escapeName has written it
		return string(part)
	})
}
