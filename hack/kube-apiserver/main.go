// Command kube-apiserver is the unmodified Kubernetes API server, for labs started with --kube-apiserver.
package main

import (
	"os"
	_ "time/tzdata" // lab nodes may lack time zone files

	"k8s.io/component-base/cli"
	"k8s.io/kubernetes/cmd/kube-apiserver/app"
)

func main() { os.Exit(cli.Run(app.NewAPIServerCommand())) }
