package talos

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// redactedValue replaces each value that Talos hides from the caller's role.
const redactedValue = "REDACTED"

// acceptRedacted lets os:reader and os:operator read the control plane's manifests and settings on Talos 1.15, which replaces the
// value of every flag with redactedValue (pkg/machinery/redactable/mode.go and resources/k8s/redact.go in the pre-release).
// Older releases ignore the header. Use it only for a request whose caller checks for redactedValue.
func acceptRedacted(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "x-talos-dev-redact", "accept")
}
