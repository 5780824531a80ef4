package main

import (
	"archive/tar"
	"crypto/x509"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// TestTypes pushes an image to a local registry and checks its media types. Podman and CRI-O reject an image
// that mixes OCI and Docker media types.
func TestTypes(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	binary := filepath.Join(t.TempDir(), "vipctl")
	if err := os.WriteFile(binary, []byte("a program"), 0o700); err != nil {
		t.Fatal(err)
	}
	tag := strings.TrimPrefix(server.URL, "http://") + "/vipctl:v1.2.3"
	pinned, err := run(tag, "", "v1.2.3", true, false, []string{"linux/amd64=" + binary, "linux/arm64=" + binary})
	if err != nil {
		t.Fatal(err)
	}
	ref, err := name.ParseReference(tag)
	if err != nil {
		t.Fatal(err)
	}
	index, err := remote.Index(ref)
	if err != nil {
		t.Fatal(err)
	}
	list, err := index.IndexManifest()
	if err != nil || len(list.Manifests) != 2 {
		t.Fatalf("the index is %+v, %v; want two images", list, err)
	}
	var manifest strings.Builder
	if err := printPinnedManifest(&manifest, "../../deploy/agent.yaml", pinned); err != nil {
		t.Fatal(err)
	}
	if digest, err := index.Digest(); err != nil || !strings.Contains(manifest.String(), "\n          image: "+tag+"@"+digest.String()+"\n") {
		t.Errorf("want the image with the digest %s that the registry has, %v\n%s", digest, err, &manifest)
	}
	raw, err := index.RawManifest()
	if err != nil {
		t.Fatal(err)
	}
	expect(t, raw, "index", "manifest", "manifest")
	for _, m := range list.Manifests {
		image, err := index.Image(m.Digest)
		if err != nil {
			t.Fatal(err)
		}
		if raw, err = image.RawManifest(); err != nil {
			t.Fatal(err)
		}
		expect(t, raw, "manifest", "config", "layer")
		if n := rootsIn(t, image); n < 100 {
			t.Errorf("the image has %d root certificates; want those of the web", n)
		}
		if config, err := image.ConfigFile(); err != nil || config.Architecture != m.Platform.Architecture || config.Config.User != user {
			t.Errorf("the configuration is %+v, %v; want one for %s", config, err, m.Platform)
		}
	}
}

// rootsIn counts the certificates in the image's CA bundle, at the path where Go expects it.
func rootsIn(t *testing.T, image v1.Image) int {
	t.Helper()
	files := tar.NewReader(mutate.Extract(image))
	for {
		f, err := files.Next()
		if err != nil {
			t.Fatalf("no root certificates: %v", err)
		}
		if f.Name == "etc/ssl/certs/ca-certificates.crt" {
			data, _ := io.ReadAll(files)
			if !x509.NewCertPool().AppendCertsFromPEM(data) {
				t.Error("the root certificates cannot be read")
			}
			return strings.Count(string(data), "BEGIN CERTIFICATE")
		}
	}
}

// expect checks that a manifest has the given OCI media types, in order.
func expect(t *testing.T, manifest []byte, want ...string) {
	t.Helper()
	var got []string
	for _, m := range regexp.MustCompile(`"mediaType":\s*"([^"]+)"`).FindAllSubmatch(manifest, -1) {
		kind := regexp.MustCompile(`^application/vnd\.oci\.image\.(\w+)\.v1[+.](json|tar\+gzip)$`).FindSubmatch(m[1])
		if kind == nil {
			t.Errorf("%s is not a media type of OCI", m[1])
			return
		}
		got = append(got, string(kind[1]))
	}
	if strings.Join(got, " ") != strings.Join(want, " ") {
		t.Errorf("the media types are %q; want %q\n%s", got, want, manifest)
	}
}

// TestBare builds the agent image, which must contain only the binary.
func TestBare(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "vipctl-agent")
	if err := os.WriteFile(binary, []byte("a program"), 0o700); err != nil {
		t.Fatal(err)
	}
	image, err := buildImage(binary, "v1.2.3", true, v1.Platform{OS: "linux", Architecture: "amd64"})
	if err != nil {
		t.Fatal(err)
	}
	files := tar.NewReader(mutate.Extract(image))
	first, err := files.Next()
	if err != nil || first.Name != "vipctl-agent" {
		t.Errorf("the first file is %+v, %v; want the program", first, err)
	}
	if second, err := files.Next(); err != io.EOF {
		t.Errorf("the second file is %+v, %v; want none", second, err)
	}
	if config, err := image.ConfigFile(); err != nil || strings.Join(config.Config.Entrypoint, " ") != "/vipctl-agent" {
		t.Errorf("the configuration is %+v, %v; want that it starts the program", config, err)
	}
}

// TestPushImageScript installs the agent as documented, and runs the program in the image that the manifest refers to.
func TestPushImageScript(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the image contains a Linux program")
	}
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv("ARCHITECTURES", runtime.GOARCH)
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	script := exec.Command("../push-image", "vipctl-agent", strings.TrimPrefix(server.URL, "http://")+"/vipctl-agent:dev")
	script.Stderr = t.Output()
	manifest, err := script.Output()
	pinned := regexp.MustCompile(`image: (127\S+@sha256:\w+)`).FindSubmatch(manifest)
	if err != nil || pinned == nil {
		t.Fatalf("%v; want a manifest with the pushed image:\n%s", err, manifest)
	}

	ref, err := name.ParseReference(string(pinned[1]))
	if err != nil {
		t.Fatal(err)
	}
	image, err := remote.Image(ref, remote.WithPlatform(v1.Platform{OS: "linux", Architecture: runtime.GOARCH}))
	if err != nil {
		t.Fatal(err)
	}
	agent := exec.Command("sh", "-c", "tar -x && ./vipctl-agent --version")
	agent.Dir, agent.Stdin = t.TempDir(), mutate.Extract(image)
	if output, err := agent.CombinedOutput(); err != nil {
		t.Errorf("the agent in the image failed: %v\n%s", err, output)
	}
}
