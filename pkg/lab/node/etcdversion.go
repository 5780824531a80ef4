package node

import (
	"path"
	"strings"

	"github.com/blang/semver/v4"
)

// defaultEtcdImage returns the etcd image of a late patch release (Talos pkg/machinery/constants/constants.go).
func (r Release) defaultEtcdImage() string {
	switch {
	case r.HasChange(etcd37):
		return "registry.k8s.io/etcd:3.7.5"
	case r.HasChange(etcdFromKubernetes):
		return "registry.k8s.io/etcd:v3.6.12"
	case r.HasChange(EtcdDowngrades):
		return "gcr.io/etcd-development/etcd:v3.6.5"
	}
	return "gcr.io/etcd-development/etcd:v3.5.26"
}

// EtcdImage returns the configured etcd image, or the release's default.
func (r Release) EtcdImage(settings EtcdSettings) string {
	if settings.Image != "" {
		return settings.Image
	}
	return r.defaultEtcdImage()
}

// EtcdVersion returns the version in the tag of the etcd image. An image without one has the default version.
func (r Release) EtcdVersion(settings EtcdSettings) semver.Version {
	version, err := semver.ParseTolerant(ImageTag(r.EtcdImage(settings)))
	if err != nil {
		return r.EtcdVersion(EtcdSettings{})
	}
	return semver.Version{Major: version.Major, Minor: version.Minor, Patch: version.Patch} // a suffix numbers the image's build
}

// ImageTag returns the tag of an image reference, or "" if the reference has no tag.
func ImageTag(image string) string {
	image, _, _ = strings.Cut(image, "@")
	_, tag, _ := strings.Cut(path.Base(image), ":")
	return tag
}
