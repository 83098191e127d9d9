package main

import (
	"cmp"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"uuid"
)

// bom is the part of CycloneDX 1.6 that a release uses.
type bom struct {
	Format       string `json:"bomFormat"`
	SpecVersion  string `json:"specVersion"`
	SerialNumber string `json:"serialNumber"`
	Version      int    `json:"version"`
	Metadata     struct {
		Timestamp time.Time    `json:"timestamp"`
		Component bomComponent `json:"component"`
	} `json:"metadata"`
	Components   []bomComponent  `json:"components"`
	Dependencies []bomDependency `json:"dependencies"`
}

type bomComponent struct {
	Ref        string              `json:"bom-ref"`
	Type       string              `json:"type"`
	Name       string              `json:"name"`
	Version    string              `json:"version"`
	PURL       string              `json:"purl,omitempty"`
	Hashes     []map[string]string `json:"hashes,omitempty"`
	Licenses   []map[string]string `json:"licenses,omitempty"`
	Properties []bomProperty       `json:"properties,omitempty"`
}

type bomProperty struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

type bomDependency struct {
	Ref       string   `json:"ref"`
	DependsOn []string `json:"dependsOn"`
}

// writeSBOM lists each binary, and the modules that the linker has recorded in it.
func writeSBOM(ctx context.Context, r *release) error {
	doc := bom{Format: "CycloneDX", SpecVersion: "1.6", Version: 1}
	components := make(map[string]bomComponent)
	var whole bomDependency
	err := r.forEachBinary(ctx, func(b *binary) error {
		doc.Metadata.Component = moduleComponent(b.info.Main.Path, b.info.Main.Version, "")
		program := binaryComponent(b)
		components[program.Ref] = program
		uses := bomDependency{Ref: program.Ref}
		for _, c := range linkedModules(b) {
			components[c.Ref] = c
			uses.DependsOn = append(uses.DependsOn, c.Ref)
		}
		doc.Dependencies = append(doc.Dependencies, uses)
		whole.DependsOn = append(whole.DependsOn, program.Ref)
		return nil
	})
	if err != nil {
		return err
	}
	for _, c := range debianComponents(r.debian) {
		components[c.Ref] = c
	}
	doc.Metadata.Timestamp = r.time
	doc.Metadata.Component.Type = "application"
	doc.Metadata.Component.Licenses = []map[string]string{{"expression": spdxLicense}}
	whole.Ref = doc.Metadata.Component.Ref
	doc.Dependencies = append(doc.Dependencies, whole)
	for _, ref := range slices.Sorted(maps.Keys(components)) {
		doc.Components = append(doc.Components, components[ref])
	}
	// The serial number is derived from the content, because a random one would differ between builds.
	doc.SerialNumber = "urn:uuid:" + nameBasedUUID(fmt.Append(nil, doc.Components)).String()
	return r.write("millrace-"+r.version+".cdx.json", func(w io.Writer) error {
		out := json.NewEncoder(w)
		out.SetIndent("", "  ")
		return out.Encode(doc)
	})
}

// debianComponents returns what the image millrace-kafka has beside the program.
func debianComponents(d debianFiles) (all []bomComponent) {
	if len(d) == 0 {
		return nil
	}
	for _, p := range fromDebian {
		purl := "pkg:deb/debian/" + p.name + "@" + strings.ReplaceAll(d.version(p), "+", "%2B") + "?arch=source"
		c := bomComponent{Ref: purl, Type: "application", Name: p.name, Version: d.version(p), PURL: purl}
		if p == glibc {
			c.Type = "library"
		}
		c.Licenses = []map[string]string{{"expression": p.license}}
		c.Properties = []bomProperty{{"millrace:image", "millrace-kafka"}}
		all = append(all, c)
	}
	return all
}

func binaryComponent(b *binary) bomComponent {
	name := fmt.Sprintf("millrace-%s-%s", b.os, b.arch)
	c := bomComponent{Ref: name, Type: "application", Name: name, Version: b.info.Main.Version}
	c.Hashes = []map[string]string{{"alg": "SHA-256", "content": fmt.Sprintf("%x", sha256.Sum256(b.data))}}
	for _, s := range b.info.Settings {
		c.Properties = append(c.Properties, bomProperty{"go:build:" + s.Key, s.Value})
	}
	return c
}

// linkedModules returns the modules of a binary. Databases of vulnerabilities call Go's own library "stdlib".
func linkedModules(b *binary) []bomComponent {
	modules := []bomComponent{moduleComponent("stdlib", strings.TrimPrefix(b.info.GoVersion, "go"), "")}
	for _, m := range b.info.Deps {
		m = cmp.Or(m.Replace, m)
		modules = append(modules, moduleComponent(m.Path, m.Version, m.Sum))
	}
	return modules
}

func moduleComponent(path, version, sum string) bomComponent {
	purl := "pkg:golang/" + path + "@" + strings.ReplaceAll(version, "+", "%2B")
	c := bomComponent{Ref: purl, Type: "library", Name: path, Version: version, PURL: purl}
	if sum != "" {
		c.Properties = []bomProperty{{"go:sum", sum}}
	}
	return c
}

// nameBasedUUID returns the UUID of version 5 that a name has in the namespace of URLs (RFC 9562).
func nameBasedUUID(name []byte) uuid.UUID {
	namespace := uuid.MustParse("6ba7b811-9dad-11d1-80b4-00c04fd430c8")
	sum := sha1.Sum(append(namespace[:], name...))
	sum[6], sum[8] = sum[6]&0x0f|0x50, sum[8]&0x3f|0x80
	return uuid.UUID(sum[:16])
}
