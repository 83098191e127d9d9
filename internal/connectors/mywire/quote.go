package mywire

import (
	"encoding/hex"
	"strings"
	"unicode/utf8"
)

// Quote returns a qualified name for a statement.
func Quote(parts ...string) string {
	quoted := make([]string, len(parts))
	for i, name := range parts {
		quoted[i] = "`" + strings.ReplaceAll(name, "`", "``") + "`"
	}
	return strings.Join(quoted, ".")
}

// String returns a literal that means the same in each sql_mode.
func String(text string) string {
	if strings.ContainsAny(text, "\\\x00") || !utf8.ValidString(text) {
		return "_utf8mb4 X'" + hex.EncodeToString([]byte(text)) + "'"
	}
	return "'" + strings.ReplaceAll(text, "'", "''") + "'"
}
