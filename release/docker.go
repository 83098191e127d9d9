package main

import (
	"cmp"
	"encoding/json"
	"io"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// writeForDocker writes the archives of `docker load`. Their format has names, but only one architecture.
func (r *release) writeForDocker(name string, images []taggedImage) error {
	for i, arch := range r.architectures {
		var archive dockerArchive
		for _, tagged := range images {
			index, err := tagged.index.IndexManifest()
			if err != nil {
				return err
			}
			image, err := tagged.index.Image(index.Manifests[i].Digest)
			if err != nil {
				return err
			}
			if err := archive.add(cmp.Or(r.push, "millrace")+tagged.suffix+":"+tagged.tag, image); err != nil {
				return err
			}
		}
		manifest, err := json.Marshal(archive.manifest)
		if err != nil {
			return err
		}
		archive.keep("manifest.json", manifest)
		if err := r.write(name+"-"+arch+".docker.tar", func(w io.Writer) error { return writeTar(w, r.time, archive.files) }); err != nil {
			return err
		}
	}
	return nil
}

// A dockerArchive collects images. The library's writer takes them in the order of a map, so its bytes differ between runs.
type dockerArchive struct {
	manifest tarball.Manifest
	files    []entry
}

func (a *dockerArchive) add(name string, image v1.Image) error {
	m, errManifest := image.Manifest()
	config, errConfig := image.RawConfigFile()
	layers, errLayers := image.Layers()
	if err := cmp.Or(errManifest, errConfig, errLayers); err != nil {
		return err
	}
	d := tarball.Descriptor{RepoTags: []string{name}, Config: a.keep(m.Config.Digest.Hex+".json", config)}
	for i, layer := range layers {
		packed, err := layer.Compressed()
		if err != nil {
			return err
		}
		data, err := io.ReadAll(packed)
		if err := cmp.Or(err, packed.Close()); err != nil {
			return err
		}
		d.Layers = append(d.Layers, a.keep(m.Layers[i].Digest.Hex+".tar.gz", data))
	}
	a.manifest = append(a.manifest, d)
	return nil
}

// keep adds a file once, and returns its name.
func (a *dockerArchive) keep(name string, data []byte) string {
	if !slices.ContainsFunc(a.files, func(e entry) bool { return e.name == name }) {
		a.files = append(a.files, entry{name: name, data: data})
	}
	return name
}
