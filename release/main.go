// Command release builds the files of a release from one commit: tarballs, packages, two images, a chart and an SBOM.
//
//	go run -C release . --version 0.6.0
//
// The same commit, version, flags and Go toolchain give the same bytes on any Linux machine. So a product reads only the checkout
// of the commit and pinned modules, takes every time from the commit, and sorts what it lists. Each product has one file here.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// A product is one kind of file of a release.
type product struct {
	name  string
	write func(context.Context, *release) error
}

var products = []product{
	{"tarball", writeTarballs},
	{"deb", debFormat.write},
	{"rpm", rpmFormat.write},
	{"image", writeImage},
	{kafkaImage, writeKafkaImage},
	{"chart", writeChart},
	{"sbom", writeSBOM},
}

// options are the flags.
type options struct {
	version       string // without "v"
	source        string
	commit        string
	out           string
	push          string
	debs          string
	pins          string // of the files in debs
	docker        bool
	architectures []string
	only          []string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, progress io.Writer) error {
	o, err := parse(args, progress)
	if err != nil {
		return err
	}
	return build(ctx, o, progress)
}

func build(ctx context.Context, o options, progress io.Writer) error {
	work, err := os.MkdirTemp("", "millrace-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	r, err := newRelease(ctx, o, work, progress)
	if err != nil {
		return err
	}
	for _, p := range products {
		if !slices.Contains(o.only, p.name) {
			continue
		}
		if err := cmp.Or(p.write(ctx, r), ctx.Err()); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	if err := r.writeSums(); err != nil || o.push == "" {
		return err
	}
	return pushImages(ctx, r)
}

// versionPattern is the part of semantic versions that Go, dpkg, rpm, Helm and the tags of images all accept.
var versionPattern = regexp.MustCompile(`^[01](\.(0|[1-9]\d*)){2}(-[a-z][a-z0-9]*(\.(0|[1-9]\d*))?)?$`)

func parse(args []string, help io.Writer) (o options, err error) {
	var names []string
	for _, p := range products {
		names = append(names, p.name)
	}
	f := flag.NewFlagSet("go run -C release .", flag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.StringVar(&o.version, "version", "", "the `version` of the release, such as 0.6.0 or 0.6.0-rc.1")
	f.StringVar(&o.source, "source", "..", "the `clone` of Millrace to build")
	f.StringVar(&o.commit, "commit", "", "the `commit` to build (default: HEAD, if no tracked file is changed)")
	f.StringVar(&o.out, "out", "../dist", "the `directory` for the files")
	f.StringVar(&o.push, "push", "", "push the image to `REGISTRY/NAME`, with the version as its tag, and the second to NAME-kafka")
	f.StringVar(&o.debs, "debs", "", "the `directory` with the files of debian.sha256, for the image millrace-kafka")
	f.BoolVar(&o.docker, "docker", false, "also write each image as an archive for docker load, with its name")
	arch := f.String("arch", "amd64,arm64", "the `architectures`")
	only := f.String("only", strings.Join(names, ","), "the `products` to build")
	if err := f.Parse(args); err != nil {
		f.SetOutput(help)
		f.Usage()
		return o, err
	}
	if f.NArg() > 0 {
		return o, fmt.Errorf("%q is not a flag; --help lists them", f.Arg(0))
	}
	if o.version = strings.TrimPrefix(o.version, "v"); !versionPattern.MatchString(o.version) {
		return o, fmt.Errorf("--version is %q; it is a version below 2, such as 0.6.0 or 0.6.0-rc.1", o.version)
	}
	if o.architectures, err = choose("--arch", *arch, []string{"amd64", "arm64"}); err != nil {
		return o, err
	}
	if o.only, err = choose("--only", *only, names); err != nil {
		return o, err
	}
	switch second := slices.Contains(o.only, kafkaImage); {
	case o.debs != "" && !second:
		return o, errors.New("--debs is for the product " + kafkaImage + ", which --only leaves out")
	case o.debs == "" && second && len(o.only) < len(names):
		return o, errors.New("the product " + kafkaImage + " needs --debs")
	case o.debs == "":
		o.only = slices.DeleteFunc(o.only, func(name string) bool { return name == kafkaImage })
	}
	if o.docker && !slices.Contains(o.only, "image") && o.debs == "" {
		return o, errors.New("--docker needs the image, which --only leaves out")
	}
	if o.pins = debianPins; o.push == "" {
		return o, nil
	}
	if !slices.Contains(o.only, "image") && o.debs == "" {
		return o, errors.New("--push needs the image, which --only leaves out")
	}
	_, err = o.imageTag()
	return o, err
}

// choose returns the words of a list with commas, in the order of known.
func choose(flag, list string, known []string) ([]string, error) {
	words := strings.Split(list, ",")
	for _, word := range words {
		if !slices.Contains(known, word) {
			return nil, fmt.Errorf("%s has %q; it takes %s", flag, word, strings.Join(known, ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(known), func(name string) bool { return !slices.Contains(words, name) }), nil
}
