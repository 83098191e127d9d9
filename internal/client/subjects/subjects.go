// Package subjects registers and checks the schemas of a registry's subjects, and rewords the registry's errors for users.
package subjects

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/registry/format"
)

// Request sends a request whose path may have a query.
func Request(ctx context.Context, client *sr.Client, method, path string, in, out any) error {
	path, query, _ := strings.Cut(path, "?")
	values, err := url.ParseQuery(query)
	if err != nil {
		return err
	}
	return client.Do(sr.WithParams(ctx, sr.RawParams(values)), method, path, in, out)
}

// Explain turns an error of the registry's client into a message for the user.
func Explain(err error) error {
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.Message != "" {
		if refusal.StatusCode == http.StatusUnauthorized {
			return fmt.Errorf("the schema registry refuses the credentials (basic.auth.user.info): %s", refusal.Message)
		}
		return errors.New(refusal.Message)
	}
	if failed, ok := errors.AsType[*url.Error](err); ok && !errors.Is(err, context.Canceled) {
		u, _ := url.Parse(failed.URL)
		if _, untrusted := errors.AsType[x509.UnknownAuthorityError](err); untrusted {
			return fmt.Errorf("the certificate of the schema registry at %s is not trusted: %w; "+
				"set schema.registry.ssl.truststore.location to a file with its CA", u.Host, failed.Err)
		}
		if strings.Contains(failed.Err.Error(), "tls: ") || errors.Is(err, http.ErrSchemeMismatch) { // TLS alerts have no exported type
			return fmt.Errorf("the TLS handshake with the schema registry at %s failed: %w; check its URL and schema.registry.ssl.*",
				u.Host, failed.Err)
		}
		return fmt.Errorf("no schema registry answers at %s: %w; --registry URL says where it is", u.Host, failed.Err)
	}
	return err
}

// Sentence extracts the description from one of the registry's structured messages about an incompatible schema.
func Sentence(message string) string {
	if _, rest, found := strings.Cut(message, "description:'"); found {
		if sentence, more, found := strings.Cut(rest, "', additionalInfo:"); found {
			if strings.HasPrefix(more, "'reader type: ") {
				return sentence + " (" + strings.Trim(more, "'}") + ")"
			}
			return sentence
		}
		return strings.TrimSuffix(rest, "'}")
	}
	return strings.Trim(message, "{}")
}

// TypeOf returns the type of a schema file by its name. A .json file is Avro if its type is one that JSON Schema does not have.
func TypeOf(file, text string) format.Type {
	switch strings.ToLower(filepath.Ext(file)) {
	case ".proto":
		return format.Protobuf
	case ".json":
		n, err := format.ParseJSON(text)
		if err != nil {
			return format.JSON
		}
		if t := n.Get("type"); t == nil || t.Text != "record" && t.Text != "enum" && t.Text != "fixed" && t.Text != "map" {
			return format.JSON
		}
	}
	return format.Avro
}

// Path is the path of a subject in the registry's API.
func Path(subject string) string { return "/subjects/" + url.PathEscape(subject) }

// ErrTwoLatest is the error of a permanent deletion of "latest" that may mean either of two versions.
var ErrTwoLatest = errors.New("name the number of the version to delete permanently")

// CheckLatest refuses "latest" for a permanent deletion if the subject's highest version is marked as deleted. Users mark a
// version first and then delete it permanently, and by then "latest" names the version before it, which is in use.
func CheckLatest(subject string, get func(path string, out any) error) error {
	var live, all []int
	if err := get(Path(subject)+"/versions", &live); err != nil {
		return err
	}
	if err := get(Path(subject)+"/versions?deleted=true", &all); err != nil || len(live) == 0 || len(all) == 0 {
		return err
	}
	if latest, highest := slices.Max(live), slices.Max(all); highest > latest {
		return fmt.Errorf("version %d of %s is marked as deleted, so latest is version %d; %w",
			highest, subject, latest, ErrTwoLatest)
	}
	return nil
}

// Version is a schema's version number in a subject, and its id.
type Version struct {
	Version int `json:"version"`
	ID      int `json:"id"`
}

// Draft is a schema for a subject.
type Draft struct {
	Subject   string
	Schema    format.Schema
	Normalize bool // schemas that mean the same are the same
	Force     bool // Register skips the check of compatibility
}

func (d Draft) post(ctx context.Context, client *sr.Client, path, query string, out any) error {
	if d.Normalize {
		query += "&normalize=true"
	}
	return Request(ctx, client, http.MethodPost, path+"?"+query, d.Schema, out)
}

// LookUp returns the version of the subject that has the schema.
func (d Draft) LookUp(ctx context.Context, client *sr.Client) (v Version, err error) {
	err = d.post(ctx, client, Path(d.Subject), "", &v)
	return v, err
}

// Register makes the schema the next version of the subject, unless the subject has it.
func (d Draft) Register(ctx context.Context, client *sr.Client) (v Version, err error) {
	query := ""
	if d.Force {
		query = "force=true"
	}
	if err = d.post(ctx, client, Path(d.Subject)+"/versions", query, &v); err == nil && v.Version == 0 { // older registries say the id alone
		return d.LookUp(ctx, client)
	}
	return v, err
}

var fieldOfDraft = regexp.MustCompile(`^The type \(path '(/[^']*)'\) of a field in the new schema`)

// nameField puts the name of an Avro field into a sentence that has only its path in the draft, such as /fields/1/type.
func (d Draft) nameField(sentence string) string {
	m := fieldOfDraft.FindStringSubmatch(sentence)
	node, err := format.ParseJSON(d.Schema.Text)
	if m == nil || err != nil {
		return sentence
	}
	var names []string
	steps := strings.Split(m[1], "/")
	for i := 1; i < len(steps); i++ {
		switch n, err := strconv.Atoi(steps[i]); {
		case err != nil:
			node = node.Get(steps[i])
		case node == nil || n < 0 || n >= len(node.Items):
			return sentence
		default:
			node = node.Items[n]
			if name := node.Get("name"); name != nil && steps[i-1] == "fields" {
				names = append(names, name.Text)
			}
		}
	}
	if names == nil {
		return sentence
	}
	return "The type of the field " + strings.Join(names, ".") + " in the new schema" + sentence[len(m[0]):]
}

// Check reports whether the schema could be the next version of the subject, and the reasons if it could not.
func (d Draft) Check(ctx context.Context, client *sr.Client) (compatible bool, reasons []string, err error) {
	var result struct {
		Compatible bool     `json:"is_compatible"`
		Messages   []string `json:"messages"`
	}
	err = d.post(ctx, client, "/compatibility"+Path(d.Subject)+"/versions", "verbose=true", &result)
	for _, message := range result.Messages {
		if !strings.HasPrefix(message, "{oldSchema") {
			reasons = append(reasons, d.nameField(Sentence(message)))
		}
	}
	return result.Compatible, reasons, err
}

// SplitVersion takes SUBJECT:VERSION apart. The latest version is -1.
func SplitVersion(text string) (subject string, version int, found bool) {
	subject, suffix, _ := strings.CutLast(text, ":")
	if subject == "" {
		return text, -1, false
	}
	if suffix == "latest" {
		return subject, -1, true
	}
	version, err := strconv.Atoi(suffix)
	if err != nil || version < 1 {
		return text, -1, false
	}
	return subject, version, true
}

var messageName = regexp.MustCompile(`^(.+)#([A-Za-z_][\w.]*)$`)

// SplitMessage takes SCHEMA#MESSAGE apart. The message is "" if the text names none.
func SplitMessage(text string) (schema, message string) {
	if m := messageName.FindStringSubmatch(text); m != nil {
		return m[1], m[2]
	}
	return text, ""
}
