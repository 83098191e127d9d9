package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var licenseName = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice|patents|unlicense)([-_.](md|txt|mit|apache|bsd)[-.0-9]*)?$`)

// licenses returns Millrace's license and NOTICE, and the licenses of the modules in the binary. Most require that a copy goes with it.
func (r *release) licenses(ctx context.Context, b *binary) ([]entry, error) {
	own, err := r.read("LICENSE")
	if err != nil {
		return nil, err
	}
	if b.notices == nil {
		if b.notices, err = r.notices(ctx, b); err != nil {
			return nil, err
		}
	}
	entries := []entry{{name: "LICENSE", data: own}, {name: "THIRD-PARTY-LICENSES", data: b.notices}}
	switch notice, err := r.read("NOTICE"); {
	case err == nil:
		entries = append(entries, entry{name: "NOTICE", data: notice})
	case !errors.Is(err, os.ErrNotExist): // older commits lack it
		return nil, err
	}
	return under(documents, entries), nil
}

func (r *release) notices(ctx context.Context, b *binary) ([]byte, error) {
	const format = "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}{{end}}"
	list, err := output(ctx, r.dir, b.goEnvironment(), "go", "list", "-deps", "-buildvcs=false", "-f", format, mainPackage)
	if err != nil {
		return nil, err
	}
	text := []byte("Millrace contains the modules below, and Go's runtime and standard library, which have the license of golang.org/x/sys.\n")
	for _, line := range slices.Compact(slices.Sorted(strings.Lines(list))) {
		module, dir, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		files, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		files = slices.DeleteFunc(files, func(f os.DirEntry) bool { return f.IsDir() || !licenseName.MatchString(f.Name()) })
		if len(files) == 0 {
			return nil, fmt.Errorf("the module %s has no license file", module)
		}
		for _, file := range files {
			license, err := os.ReadFile(filepath.Join(dir, file.Name()))
			if err != nil {
				return nil, err
			}
			text = fmt.Appendf(text, "\n======== %s: %s\n\n%s", module, file.Name(), license)
		}
	}
	return text, nil
}
