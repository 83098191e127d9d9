package topic

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
)

// maxKeysFileBytes is enough for several hundred thousand keys.
const maxKeysFileBytes = 16 << 20

// keyFormats are the values of --key-format.
var keyFormats = map[string]func(string) ([]byte, error){
	"text":   func(text string) ([]byte, error) { return []byte(text), nil },
	"hex":    hex.DecodeString,
	"base64": base64.StdEncoding.DecodeString,
	"int32":  func(text string) ([]byte, error) { return bigEndian(text, 4) },
	"int64":  func(text string) ([]byte, error) { return bigEndian(text, 8) },
}

func bigEndian(text string, size int) ([]byte, error) {
	n, err := strconv.ParseInt(text, 10, 8*size)
	return binary.BigEndian.AppendUint64(nil, uint64(n))[8-size:], err
}

// keys returns each key of the arguments and the file once, as it was typed and as bytes.
func (o *eraseOptions) keys(cmd *cobra.Command, args []string) (typed []string, keys [][]byte, err error) {
	parse := keyFormats[o.keyFormat]
	if parse == nil {
		return nil, nil, command.Usagef("--key-format is %q; it is one of %s",
			o.keyFormat, strings.Join(command.SortedKeys(keyFormats), ", "))
	}
	if o.keyFormat != "text" && cmd.Flags().Changed("key-schema") {
		return nil, nil, command.Usagef("--key-schema needs --key-format text")
	}
	if o.keyFormat == "text" && slices.Contains(args, "") { // it is more likely an unset variable
		return nil, nil, command.Usagef("a key is empty; to erase the empty key, add --key-format hex")
	}
	if cmd.Flags().Changed("keys-file") {
		lines, err := readLines(cmd, o.keysFile)
		if err != nil {
			return nil, nil, fmt.Errorf("cannot read --keys-file: %w", err)
		}
		args = slices.Concat(args, lines)
	}
	seen := map[string]bool{}
	for _, text := range args {
		key, err := parse(text)
		if err != nil {
			return nil, nil, command.Usagef("the key %.100q is not in the format %s", text, o.keyFormat)
		}
		if !seen[string(key)] {
			seen[string(key)] = true
			typed = append(typed, text)
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, nil, command.Usagef("there is no key to erase; give keys as arguments, or in --keys-file")
	}
	return typed, keys, nil
}

// readLines returns the lines that are not empty. The name "-" is stdin.
func readLines(cmd *cobra.Command, name string) ([]string, error) {
	in := cmd.InOrStdin()
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	text, err := textfile.ReadAll(in, maxKeysFileBytes)
	return strings.FieldsFunc(strings.ReplaceAll(text, "\r\n", "\n"), func(c rune) bool { return c == '\n' }), err
}
