// Command image makes Sluice's container image from this repository, without a container engine: one index for all platforms as an OCI layout, and an archive
// for `docker load` per platform. It has a module of its own, so that the product depends on nothing that only the image needs.
//
// The same commit and the same release of Go give the same digest: file times are those of the commit, and certificates come from a module.
package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// platforms are those that are promised, as for `make cross`.
var platforms = []v1.Platform{
	{OS: "linux", Architecture: "amd64"},
	{OS: "linux", Architecture: "arm64"},
	{OS: "linux", Architecture: "arm", Variant: "v7"},
}

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: image REPOSITORY OUTPUT")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

// run writes output/image, and output/sluice-<platform>.tar for each platform.
func run(repository, output string) error {
	r, err := readRevision(repository)
	if err != nil {
		return err
	}
	// What an earlier run left would stay in the layout beside the new image.
	dir := filepath.Join(output, "image")
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(output, 0o755); err != nil {
		return err
	}
	system, err := layerOf(systemFiles(), r.time)
	if err != nil {
		return fmt.Errorf("pack the system's files: %w", err)
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, p := range platforms {
		image, err := imageFor(p, r, system)
		if err != nil {
			return fmt.Errorf("make the image for %s: %w", p, err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &p}})
		if err := writeArchive(output, p, r, image); err != nil {
			return fmt.Errorf("write the archive for %s: %w", p, err)
		}
	}
	return writeLayout(dir, r, index)
}

// writeLayout writes an OCI layout with one entry, the index, so that tools need not be told which one to copy.
func writeLayout(dir string, r revision, index v1.ImageIndex) error {
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return fmt.Errorf("write the layout: %w", err)
	}
	annotations := map[string]string{"org.opencontainers.image.ref.name": r.tag()}
	if err := path.AppendIndex(index, layout.WithAnnotations(annotations)); err != nil {
		return fmt.Errorf("write the layout: %w", err)
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	fmt.Printf("%s: sluice:%s %s\n", dir, r.tag(), digest)
	return nil
}

// writeArchive writes what `docker load` takes, with the tags of the version and latest. Engines without a store for several platforms take only their own,
// hence one archive for each.
func writeArchive(output string, p v1.Platform, r revision, image v1.Image) error {
	tags := map[name.Tag]v1.Image{}
	for _, version := range []string{r.tag(), "latest"} {
		tag, err := name.NewTag("sluice:" + version)
		if err != nil {
			return err
		}
		tags[tag] = image
	}
	file := filepath.Join(output, "sluice-"+p.OS+"-"+p.Architecture+p.Variant+".tar")
	if err := tarball.MultiWriteToFile(file, tags); err != nil {
		return err
	}
	fmt.Println(file)
	return nil
}
