// Command talos-data generates the Talos schema data and default configurations for pkg/lint from the Talos
// machinery module. To add a release, run:
//
//	go get github.com/siderolabs/talos/pkg/machinery@v1.15.0 && go mod tidy && go run .
//
// The command is a separate module because pkg/machinery of Talos v1.14 requires unavailable module versions.
// It builds only with replace directives, which would prevent installing vipctl with go install.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/siderolabs/crypto/x509"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
)

const (
	dir       = "../../pkg/lint/internal/schema/talos"
	documents = "documents.json"
	// legacyKind is the name under which Talos registers the document that has no kind.
	legacyKind = "v1alpha1"
)

func main() {
	files, err := generateFiles()
	for name, text := range files {
		err = cmp.Or(err, os.WriteFile(filepath.Join(dir, name), text, 0o644))
	}
	if err != nil {
		log.Fatal(err)
	}
}

// generateFiles returns the contents of the generated files, keyed by file name.
func generateFiles() (map[string][]byte, error) {
	var newest int
	if _, err := fmt.Sscanf(gendata.VersionTag, "v1.%d.", &newest); err != nil {
		return nil, err
	}
	files := make(map[string][]byte)
	for _, kind := range []machine.Type{machine.TypeControlPlane, machine.TypeWorker} {
		var last []byte
		for release := 8; release <= newest; release++ {
			text, err := genConfig(release, kind)
			if err != nil {
				return nil, err
			}
			if !bytes.Equal(text, last) {
				files[fmt.Sprintf("%s-1.%d.yaml", kind, release)] = text
			}
			last = text
		}
	}
	var known struct {
		Talos      string            `json:"talos"`
		Kubernetes string            `json:"kubernetes"` // the supported minor versions
		Kinds      map[string]int    `json:"kinds"`      // the Talos 1.x minor version that added each kind
		Keys       map[string]string `json:"keys"`       // the key paths of each kind
		Refused    map[string]string `json:"refused"`
		Values     map[string]string `json:"values"` // enum values by Go type, such as block.FilesystemType
	}
	text, err := os.ReadFile(filepath.Join(dir, documents))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &known); err != nil {
		return nil, err
	}
	known.Talos, known.Kubernetes = gendata.VersionTag, listKubernetesVersions()
	known.Keys, known.Values = make(map[string]string), make(map[string]string)
	for _, kind := range registeredKinds() {
		known.Kinds[kind] = cmp.Or(known.Kinds[kind], newest)
		values := known.Values
		if known.Kinds[kind] == newest { // lint checks only the keys of a kind that it cannot load
			values = make(map[string]string)
		}
		if document, err := newDocument(kind, "v1alpha1"); err == nil && kind != legacyKind {
			known.Keys[kind] = strings.Join(listKeyPaths(reflect.TypeOf(document), "", values), " ")
		}
	}
	delete(known.Kinds, legacyKind)
	known.Refused, err = findConflicts(files[fmt.Sprintf("%s-1.%d.yaml", machine.TypeControlPlane, newest)])
	if err != nil {
		return nil, err
	}
	text, err = json.MarshalIndent(known, "", "  ")
	files[documents] = append(text, '\n')
	return files, err
}

// listKubernetesVersions returns the Kubernetes minor versions that the linked release supports, separated by spaces.
func listKubernetesVersions() string {
	var supported []string
	talos, talosErr := compatibility.ParseTalosVersion(&machineapi.VersionInfo{Tag: gendata.VersionTag})
	for minor := range 100 {
		version := fmt.Sprintf("1.%d", minor)
		kubernetes, err := compatibility.ParseKubernetesVersion(version)
		if cmp.Or(talosErr, err) == nil && kubernetes.SupportedWith(talos) == nil {
			supported = append(supported, version)
		}
	}
	return strings.Join(supported, " ")
}

// genConfig returns the output of talosctl gen config for a release, with placeholders for the secrets.
func genConfig(release int, kind machine.Type) ([]byte, error) {
	const secret = "<secret>"
	pair := &x509.PEMEncodedCertificateAndKey{Crt: []byte(secret), Key: []byte(secret)}
	bundle := &secrets.Bundle{
		Clock:      secrets.NewClock(),
		Cluster:    &secrets.Cluster{ID: secret, Secret: secret},
		Secrets:    &secrets.Secrets{BootstrapToken: secret, SecretboxEncryptionSecret: secret},
		TrustdInfo: &secrets.TrustdInfo{Token: secret},
		Certs:      &secrets.Certs{Etcd: pair, K8s: pair, K8sAggregator: pair, K8sServiceAccount: &x509.PEMEncodedKey{Key: []byte(secret)}, OS: pair},
	}
	input, err := generate.NewInput("cluster", "https://192.0.2.1:6443", constants.DefaultKubernetesVersion, generate.WithInstallDisk("/dev/sda"),
		generate.WithSecretsBundle(bundle), generate.WithVersionContract(&config.VersionContract{Major: 1, Minor: release}))
	if err != nil {
		return nil, err
	}
	config, err := input.Config(kind)
	if err != nil {
		return nil, err
	}
	return config.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
}
