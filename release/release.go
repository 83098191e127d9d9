package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

const sumsFile = "SHA256SUMS"

// What packages, the image and the SBOM say about the program.
const (
	summary     = "Event-streaming platform that speaks Apache Kafka's protocol"
	homepage    = "https://github.com/millrace-io/millrace"
	spdxLicense = "Apache-2.0"
)

// A release is what products read from and write to.
type release struct {
	options
	checkout
	work     string // a temporary directory
	progress io.Writer
	sums     map[string][]byte // of the files written, by name
	debian   debianFiles       // none without --debs

	// Made on first use.
	built  map[platform]*binary
	shared []entry // the part of contents that is equal for all architectures
	images []taggedImage
}

func newRelease(ctx context.Context, o options, work string, progress io.Writer) (*release, error) {
	c, err := checkOut(ctx, o, filepath.Join(work, "source"))
	if err != nil {
		return nil, err
	}
	var debian debianFiles
	if o.debs != "" {
		if debian, err = readDebian(o); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return nil, err
	}
	// The sums are written last, so a directory that has them is complete.
	if err := os.Remove(filepath.Join(o.out, sumsFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	r := &release{options: o, checkout: c, work: work, progress: progress, debian: debian}
	r.sums, r.built = make(map[string][]byte), make(map[platform]*binary)
	return r, nil
}

// write creates a file of the release. The file gets its name only when it is complete.
func (r *release) write(name string, fill func(io.Writer) error) error {
	file, err := os.CreateTemp(r.out, "."+name+".")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	sum := sha256.New()
	buffer := bufio.NewWriterSize(io.MultiWriter(file, sum), 1<<20)
	if err := cmp.Or(fill(buffer), buffer.Flush(), file.Chmod(0o644), file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err := os.Rename(file.Name(), filepath.Join(r.out, name)); err != nil {
		return err
	}
	r.sums[name] = sum.Sum(nil)
	fmt.Fprintln(r.progress, filepath.Join(r.out, name))
	return nil
}

// writeSums lists the files of this run, in the format of sha256sum.
func (r *release) writeSums() error {
	return r.write(sumsFile, func(w io.Writer) error {
		for _, name := range slices.Sorted(maps.Keys(r.sums)) {
			fmt.Fprintf(w, "%x  %s\n", r.sums[name], name)
		}
		return nil
	})
}
