package aws

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"sync"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

var (
	// tuningSetting matches the settings that do not concern credentials, but whose values the SDK validates more strictly than the
	// AWS CLI does.
	tuningSetting = regexp.MustCompile(`(?im)^[ \t]*(retry_mode|max_attempts|defaults_mode|account_id_endpoint_mode|` +
		`disable_request_compression|request_min_compression_size_bytes|request_checksum_calculation|response_checksum_validation)[ \t]*[=:].*$`)

	quotedProfile = regexp.MustCompile(`(?m)^[ \t]*\[profile[ \t]+["']([^"'\s]+)["']\]`)
)

// normalize rewrites what the SDK would refuse or overlook in a shared file.
func normalize(text []byte) []byte {
	text = tuningSetting.ReplaceAll(text, nil)
	return quotedProfile.ReplaceAll(text, []byte("[profile $1]"))
}

// withFiles calls load with paths of the normalized shared files, because the SDK accepts only paths. Each can be read once.
func (p *profile) withFiles(load func(configFile, credentialsFile string) error) error {
	return withNormalized(p.configFile, func(configFile string) error {
		return withNormalized(p.credentialsFile, func(credentialsFile string) error { return load(configFile, credentialsFile) })
	})
}

func withNormalized(path string, load func(path string) error) error {
	info, err := os.Stat(path)
	if err != nil { // emptyError reports it if the profile is needed
		return load(path)
	}
	if info.Mode()&os.ModeNamedPipe != 0 {
		return fmt.Errorf("%s is a pipe; the credentials are read again and again, so put them into a file", path)
	}
	data, err := smallfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	text, err := smallfile.Text(data, smallfile.INI)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if normalized := normalize([]byte(text)); !bytes.Equal(normalized, data) {
		return withPipe(normalized, load)
	}
	return load(path)
}

// withPipe keeps secrets off the disk, and works on a read-only file system.
func withPipe(text []byte, load func(path string) error) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	var writer sync.WaitGroup
	writer.Go(func() {
		_, _ = w.Write(text) // fails only if load has returned without reading
		w.Close()
	})
	defer writer.Wait()
	defer r.Close()
	path := fmt.Sprintf("/dev/fd/%d", r.Fd())
	if _, err := os.Stat(path); err != nil { // as on Windows
		return withTemporaryFile(text, load)
	}
	return load(path)
}

func withTemporaryFile(text []byte, load func(path string) error) error {
	file, err := os.CreateTemp("", "millrace-aws-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.Write(text)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	return load(file.Name())
}
