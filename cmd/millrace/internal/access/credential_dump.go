package access

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
)

// These lines have credentials. The tools' other lines are skipped, unless they look like a part of one of these.
//
//	Configs for user-principal 'NAME' are SCRAM-SHA-256=salt=…,stored_key=…,server_key=…,iterations=4096,producer_byte_rate=1024
//
//	get /config/users/URL-ENCODED-NAME
//	{"version":1,"config":{"SCRAM-SHA-256":"salt=…,stored_key=…,server_key=…,iterations=4096"}}
//
//	| offset: 2 … payload: {"type":"USER_SCRAM_CREDENTIAL_RECORD","version":0,"data":{"name":"NAME","mechanism":1,"salt":…}}
//
// An error never quotes the input, because any part of a damaged line may be a key.

const (
	minIterations, maxIterations = 4096, 16384
	maxDumpLineBytes             = 16 << 20
)

var keyBytes = map[kadm.ScramMechanism]int{kadm.ScramSha256: sha256.Size, kadm.ScramSha512: sha512.Size}

type credentialKey struct {
	user      string
	mechanism kadm.ScramMechanism
}

// credentialDump is the state of reading a file.
type credentialDump struct {
	found map[credentialKey]access.Credential
	znode string // the user of a "get" whose result has not come yet
	parts int    // the snapshots and segments of a metadata log so far
}

// readCredentials returns the credentials in the output of Kafka's or ZooKeeper's tools, sorted by user.
func readCredentials(from io.Reader) ([]access.Credential, error) {
	in := bufio.NewReader(from)
	if err := textfile.Begin(in); err != nil {
		return nil, err
	}
	d := credentialDump{found: map[credentialKey]access.Credential{}}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxDumpLineBytes)
	for n := 1; lines.Scan(); n++ {
		for line := range strings.SplitSeq(lines.Text(), "\r") {
			if err := d.line(strings.TrimSpace(line)); err != nil {
				return nil, fmt.Errorf("line %d: %w", n, err)
			}
		}
	}
	switch {
	case lines.Err() != nil:
		return nil, lines.Err()
	case d.znode != "":
		return nil, errors.New("the last get has no result")
	case len(d.found) == 0:
		return nil, errors.New("it has no SCRAM credentials; --help lists the tools that print them")
	}
	return slices.SortedFunc(maps.Values(d.found), func(a, b access.Credential) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
	}), nil
}

func (d *credentialDump) line(line string) error {
	has := func(part string) bool { return strings.Contains(line, part) }
	if !utf8.ValidString(line) || has("\x00") {
		return textfile.ErrNotUTF8
	}
	if _, payload, is := strings.Cut(line, " payload: "); is && strings.HasPrefix(line, "|") {
		return d.metadataRecord(payload)
	}
	if rest, is := strings.CutPrefix(line, "Configs for user-principal '"); is {
		end := strings.LastIndex(rest, "' are")
		if end < 0 || strings.Contains(rest[:end], "_key=") {
			return errors.New("the line is incomplete, or joined with another")
		}
		return d.configs(rest[:end], rest[end+len("' are"):])
	}
	if before, name, is := strings.Cut(line, "/config/users/"); is && strings.Contains(before, "get ") {
		return d.get(name)
	}
	switch {
	case strings.HasPrefix(line, "{"):
		return d.znodeData(line)
	case strings.HasPrefix(line, "Snapshot end offset:"), strings.HasPrefix(line, "Log starting offset:"):
		return d.metadataPart(line)
	case strings.HasPrefix(line, "SCRAM credential configs for"):
		return errors.New("with --bootstrap-server, kafka-configs prints no keys; use --zookeeper, or kafka-dump-log for KRaft")
	case has("salt=") || has("_key=") || has("iterations=") || has("storedKey") || has("SCRAM_CREDENTIAL_RECORD"):
		return errors.New("it has a part of a credential, but not as Kafka's tools print it; was the line wrapped or edited?")
	}
	return nil
}

// configs reads the credentials among the KEY=VALUE pairs of a user. Their values have commas too.
func (d *credentialDump) configs(user, text string) error {
	parts := strings.Split(text, "SCRAM-")
	if strings.Count(text, "stored_key=") != len(parts)-1 {
		return errors.New("a credential is incomplete")
	}
	for _, part := range parts[1:] {
		hash, list, _ := strings.Cut(part, "=")
		fields := map[string]string{}
		for field := range strings.SplitSeq(list, ",") {
			key, value, _ := strings.Cut(strings.TrimSpace(field), "=")
			fields[key] = value
		}
		c := access.Credential{User: user}
		for m := range keyBytes {
			if m.String() == "SCRAM-"+hash {
				c.Mechanism = m
			}
		}
		var errs [3]error
		c.Salt, errs[0] = base64.StdEncoding.DecodeString(fields["salt"])
		c.StoredKey, errs[1] = base64.StdEncoding.DecodeString(fields["stored_key"])
		c.ServerKey, errs[2] = base64.StdEncoding.DecodeString(fields["server_key"])
		if errors.Join(errs[:]...) != nil {
			return errors.New("the salt or a key is not base64")
		}
		iterations, _ := strconv.ParseInt(fields["iterations"], 10, 32) // add refuses the result of an error
		c.Iterations = int32(iterations)
		if earlier, twice := d.found[credentialKey{user, c.Mechanism}]; twice && !reflect.DeepEqual(earlier, c) {
			return fmt.Errorf("the user already has another credential for %s", c.Mechanism)
		}
		if err := d.add(c); err != nil {
			return err
		}
	}
	return nil
}

func (d *credentialDump) get(encoded string) error {
	if d.znode != "" {
		return errors.New("the get before this one has no result")
	}
	name, err := url.QueryUnescape(encoded)
	if err != nil || strings.ContainsAny(encoded, " /") {
		return errors.New("the path does not end with the URL-encoded name of a user")
	}
	d.znode = name
	return nil
}

func (d *credentialDump) znodeData(line string) error {
	var data struct{ Config map[string]string }
	if json.Unmarshal([]byte(line), &data) != nil {
		return errors.New("it is not the complete JSON of a user's znode")
	}
	if d.znode == "" {
		return errors.New(`zookeeper-shell does not print the user's name; put the line "get /config/users/NAME" before this one`)
	}
	for _, key := range slices.Sorted(maps.Keys(data.Config)) {
		if err := d.configs(d.znode, key+"="+data.Config[key]); err != nil {
			return err
		}
	}
	d.znode = ""
	return nil
}

// metadataPart refuses a dump that would lack users, or in which a snapshot would bring back a user that a later record has removed.
func (d *credentialDump) metadataPart(line string) error {
	d.parts++
	snapshot := strings.HasPrefix(line, "Snapshot")
	if snapshot && d.parts > 1 || !snapshot && d.parts == 1 && !strings.HasSuffix(line, ": 0") {
		return errors.New("dump the newest snapshot (*.checkpoint) first, and then only the segments (*.log), in order")
	}
	return nil
}

// metadataRecord replays a record of KRaft's metadata log.
func (d *credentialDump) metadataRecord(payload string) error {
	if !strings.Contains(payload, `USER_SCRAM_CREDENTIAL_RECORD"`) {
		return nil
	}
	var record struct {
		Type string
		Data struct {
			Name       string
			Mechanism  kadm.ScramMechanism
			Iterations int32
			backupproto.Keys
		}
	}
	if json.Unmarshal([]byte(payload), &record) != nil {
		return errors.New("the record is incomplete, or its keys are not base64")
	}
	switch r := record.Data; record.Type {
	case "USER_SCRAM_CREDENTIAL_RECORD":
		return d.add(access.Credential{User: r.Name, Mechanism: r.Mechanism, Iterations: r.Iterations, Keys: r.Keys})
	case "REMOVE_USER_SCRAM_CREDENTIAL_RECORD":
		delete(d.found, credentialKey{r.Name, r.Mechanism})
	}
	return nil
}

// add makes the controller's checks, which would refuse only this user and store the others.
func (d *credentialDump) add(c access.Credential) error {
	switch size := keyBytes[c.Mechanism]; {
	case c.User == "" || !utf8.ValidString(c.User) || strings.ContainsFunc(c.User, unicode.IsControl):
		return errors.New("the name of the user is empty or not printable")
	case size == 0:
		return errors.New("the mechanism is neither SCRAM-SHA-256 nor SCRAM-SHA-512")
	case len(c.Salt) == 0 || len(c.StoredKey) != size || len(c.ServerKey) != size:
		return fmt.Errorf("%s needs a salt, and a stored key and a server key of %d bytes each", c.Mechanism, size)
	case c.Iterations < minIterations || c.Iterations > maxIterations:
		return fmt.Errorf("the iterations must be a number from %d to %d", minIterations, maxIterations)
	}
	d.found[credentialKey{c.User, c.Mechanism}] = c
	return nil
}
