//go:build linux

package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/blang/semver/v4"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

// Every member runs the etcd in go.mod, so the lab emulates the versions (etcd v3.7.5 server/etcdserver/version).
// The state that etcd replicates is a file that all nodes share. Keys in etcd would change its revision.

// firstWithStorageVersion is the first minor version of etcd 3 that records a version in its database.
const firstWithStorageVersion = 6

// versions holds minor versions of etcd 3. Zero means none.
type versions struct {
	Cluster uint64 `json:"cluster"`
	// Downgrade is the target of an enabled downgrade.
	Downgrade uint64 `json:"downgrade"`
	// Members holds, by name, the members that have been healthy since their last start.
	Members map[string]uint64 `json:"members"`
}

// settle decides the cluster version, which changes only while the version of every member is known.
func (v *versions) settle(members []string) {
	var minors []uint64
	for _, name := range members {
		minors = append(minors, v.Members[name])
	}
	if len(minors) == 0 || slices.Contains(minors, 0) {
		return
	}
	if v.Downgrade == 0 {
		v.Cluster = max(v.Cluster, slices.Min(minors))
		return
	}
	v.Cluster = v.Downgrade
	if slices.Max(minors) == v.Downgrade {
		v.Downgrade = 0
	}
}

// downgrade validates, enables or cancels a downgrade.
func (v *versions) downgrade(action clientv3.DowngradeAction, target string) error {
	switch {
	case action == clientv3.DowngradeCancel && v.Downgrade == 0:
		return rpctypes.ErrNoInflightDowngrade
	case action == clientv3.DowngradeCancel:
		v.Downgrade = 0
	case target != formatMinor(v.Cluster-1):
		return rpctypes.ErrInvalidDowngradeTargetVersion
	case v.Downgrade != 0:
		return rpctypes.ErrDowngradeInProcess
	case action == clientv3.DowngradeEnable:
		v.Downgrade = v.Cluster - 1
	}
	return nil
}

func formatMinor(minor uint64) string { return fmt.Sprintf("3.%d", minor) }

func (e *Member) versionsPath() string {
	return cmp.Or(e.Config.EtcdVersions, e.Config.Path("etcd-versions.json"))
}

func readVersions(path string) (versions, error) {
	v := versions{Members: map[string]uint64{}}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return v, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &v)
	}
	return v, err
}

// updateVersions applies change to the shared file, while no other node does.
func (e *Member) updateVersions(change func(*versions) error) error {
	path := e.versionsPath()
	lock, err := os.OpenFile(path+".lock", os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	v, err := readVersions(path)
	if err != nil {
		return err
	}
	if err := change(&v); err != nil {
		return err
	}
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return node.WriteFile(path, data)
}

// checkVersionAtStart reports whether etcd is older than the cluster, and then logs etcd's fatal error.
func (e *Member) checkVersionAtStart() (isTooOld bool, err error) {
	var cluster uint64
	err = e.updateVersions(func(v *versions) error {
		delete(v.Members, e.Config.Name)
		cluster = v.Cluster
		return nil
	})
	own := e.version()
	if err != nil || own.Minor >= cluster {
		return false, err
	}
	e.exitCode.Store(1)
	if own.Minor >= firstWithStorageVersion {
		e.writeLog("fatal", "etcdmain/etcd.go:183", fmt.Sprintf(`"msg":"discovery failed","error":"version \"3.%d.0\" is not supported"`, cluster))
		return true, nil
	}
	e.writeLog("fatal", "membership/downgrade.go:69", fmt.Sprintf(
		`"msg":"invalid downgrade; server version is lower than determined cluster version",`+
			`"current-server-version":"%s","determined-cluster-version":%q`, own, formatMinor(cluster)))
	return true, nil
}

// version returns the version of the etcd that was last started.
func (e *Member) version() semver.Version {
	return e.Config.Release().EtcdVersion(e.lifecycle.launchedSettings())
}

// announceVersion tells the cluster the version of a healthy member.
func (e *Member) announceVersion(ctx context.Context) {
	own := e.version().Minor
	v, err := readVersions(e.versionsPath())
	isSettled := v.Members[e.Config.Name] == own && v.Cluster == own && v.Downgrade == 0
	if err == nil && isSettled {
		return
	}
	members, err := e.Parts.Members(ctx)
	if err != nil {
		return // the next health check retries
	}
	err = e.updateVersions(func(v *versions) error {
		v.Members[e.Config.Name], v.Cluster = own, cmp.Or(v.Cluster, own)
		v.settle(members)
		return nil
	})
	if err != nil {
		e.Log.Printf("announce the etcd version: %v", err)
	}
}

// Versions returns the versions in the member's status. Before etcd 3.6, the storage version is empty.
func (e *Member) Versions() (server, storage string, err error) {
	own := e.version()
	v, err := readVersions(e.versionsPath())
	if err != nil || own.Minor < firstWithStorageVersion {
		return own.String(), "", err
	}
	return own.String(), formatMinor(cmp.Or(v.Cluster, own.Minor)) + ".0", nil
}

// Downgrade implements "talosctl etcd downgrade", which requires quorum. It returns the cluster version before
// the request.
func (e *Member) Downgrade(ctx context.Context, action clientv3.DowngradeAction, target string) (cluster string, err error) {
	members, err := e.Parts.Members(ctx)
	if err != nil {
		return "", err
	}
	err = e.updateVersions(func(v *versions) error {
		cluster = formatMinor(v.Cluster)
		if err := v.downgrade(action, target); err != nil {
			return err
		}
		v.settle(members)
		return nil
	})
	return cluster, err
}

func listMemberNames(ctx context.Context, client *clientv3.Client) (names []string, err error) {
	list, err := client.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range list.Members {
		names = append(names, m.Name)
	}
	return names, nil
}
