package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// imageTag returns where --push puts the image. There is no default registry.
func (o options) imageTag() (name.Tag, error) {
	repository, err := name.NewRepository(o.push, name.StrictValidation)
	if err != nil {
		return name.Tag{}, fmt.Errorf("--push is %q; it is REGISTRY/NAME without a tag, such as registry.example.com/millrace", o.push)
	}
	return repository.Tag(o.version), nil
}

func pushImages(ctx context.Context, r *release) error {
	for _, image := range r.images {
		if err := pushImage(ctx, r, image); err != nil {
			return err
		}
	}
	return nil
}

// pushImage publishes an image, with the login that `docker login` or `podman login` has stored. It never replaces another image:
// nodes that pull a version at different times must get the same program.
func pushImage(ctx context.Context, r *release, image taggedImage) error {
	tag, err := options{push: r.push + image.suffix, version: image.tag}.imageTag()
	if err != nil {
		return err
	}
	digest, err := image.index.Digest()
	if err != nil {
		return err
	}
	with := []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)}
	switch there, err := remote.Head(tag, with...); {
	case err != nil && !isAbsent(err):
		return fmt.Errorf("look for %s: %w", tag, err)
	case err == nil && there.Digest != digest:
		return fmt.Errorf("%s is another image, %s; choose a new version, or delete that tag", tag, there.Digest)
	}
	if err := remote.WriteIndex(tag, image.index, with...); err != nil {
		return fmt.Errorf("push %s: %w", tag, err)
	}
	fmt.Fprintf(r.progress, "%s@%s\n", tag, digest)
	return nil
}

// isAbsent reports whether an error may mean that the tag does not exist. Some registries deny reading a repository before its first push.
func isAbsent(err error) bool {
	e, ok := errors.AsType[*transport.Error](err)
	return ok && slices.Contains([]int{http.StatusNotFound, http.StatusUnauthorized, http.StatusForbidden}, e.StatusCode)
}
