package deploy

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var imageStore = flag.String("image-store", "", "directory that keeps the base image of TestImage between runs")

// podman runs containers from a store of its own, so that it changes none of the user's images.
type podman struct {
	t     *testing.T
	store string
}

// command returns the command line for podman's arguments. It needs neither systemd nor its journal.
func (p podman) command(args ...string) []string {
	return append([]string{
		"podman", "--root", p.store + "/root", "--runroot", "/run/podman", "--tmpdir", "/run/libpod", "--runtime", "runc",
		"--cgroup-manager", "cgroupfs", "--events-backend", "none",
	}, args...)
}

func (p podman) run(args ...string) string {
	p.t.Helper()
	return strings.TrimSpace(run(p.t, p.command(args...)...))
}

func (p podman) try(args ...string) error {
	command := p.command(args...)
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("podman %s: %w: %s", args[0], err, out)
	}
	return nil
}

// grantedLimits asks for no more open files and processes than a restricted machine grants.
func grantedLimits() []string {
	return []string{"--ulimit", "nofile=20000:20000", "--ulimit", "nproc=4096:4096"}
}

// prepareImageStore downloads everything that the build needs, because the test itself has no network. It returns the
// directory of the store.
//
// The base of the build stage is made here instead of being pulled. Like the official image, it is Debian with a C
// compiler, git and the public certificate authorities. The build mounts the local Go into it.
func prepareImageStore(t *testing.T) string {
	run(t, "go", "-C", repository, "mod", "download")
	store := cmp.Or(*imageStore, t.TempDir())
	if _, err := os.Stat(store + "/base.tar"); err == nil {
		return store
	}
	needTools(t, "debootstrap", "tar")
	check(t, os.MkdirAll(store, 0o700))
	root := store + "/debian"
	check(t, os.RemoveAll(root))
	needKernel(t, "Debian's packages",
		"debootstrap", "--variant=minbase", "--include=gcc,libc6-dev,git,ca-certificates", "bookworm", root)
	run(t, "tar", "--create", "--file", store+"/base.new", "--directory", root, "--exclude=*.deb", ".")
	check(t, os.RemoveAll(root))
	check(t, os.Rename(store+"/base.new", store+"/base.tar"))
	return store
}

// buildImage builds docs/deploy/Dockerfile as the image "vertebra". It skips the test if containers cannot run.
func (p podman) buildImage() {
	t := p.t
	dockerfile, err := os.ReadFile(repository + "/docs/deploy/Dockerfile")
	check(t, err)
	base := "localhost/" + firstMatch(`(?m)^FROM (\S+) AS build`, string(dockerfile))
	needKernel(t, "containers", p.command("rm", "--all", "--force")...)
	p.run("volume", "prune", "--force")
	if p.try("image", "exists", base) != nil {
		p.run("import", "--change", "ENV PATH=/usr/local/go/bin:/usr/bin:/usr/sbin", "--change", "ENV GOMODCACHE=/modules",
			"--change", "ENV GOCACHE=/cache", p.store+"/base.tar", base)
	}
	offline := append(grantedLimits(), "--pull=never", "--network", "none")
	needKernel(t, "containers", p.command(slices.Concat([]string{"run", "--rm"}, offline, []string{base, "true"})...)...)

	args := append([]string{"build", "--format", "docker", "--layers=false", "--tag", "vertebra"}, offline...)
	for variable, target := range map[string]string{"GOROOT": "/usr/local/go:ro", "GOMODCACHE": "/modules", "GOCACHE": "/cache"} {
		args = append(args, "--volume", strings.TrimSpace(run(t, "go", "env", variable))+":"+target)
	}
	source, err := filepath.Abs(repository)
	check(t, err)
	p.run(append(args, "--file", source+"/docs/deploy/Dockerfile", source)...)
	p.run("image", "prune", "--force")
}
