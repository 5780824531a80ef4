//go:build linux

package kubelet

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

// specController is the Talos controller that turns the machine configuration into the kubelet's configuration.
const specController = "k8s.KubeletSpecController"

// The backoff with which Talos restarts a controller that has failed, without its jitter (cosi-project/runtime v1.14.1).
const (
	firstControllerBackoff = 500 * time.Millisecond
	maxControllerBackoff   = time.Minute
)

// configFields lists the fields of KubeletConfiguration (kubelet.config.k8s.io/v1beta1).
var configFields = strings.Fields(`
address allowedUnsafeSysctls authentication authorization cgroupDriver cgroupRoot cgroupsPerQOS clusterDNS clusterDomain
configMapAndSecretChangeDetectionStrategy containerLogMaxFiles containerLogMaxSize containerLogMaxWorkers containerLogMonitorInterval
containerRuntimeEndpoint contentType cpuCFSQuota cpuCFSQuotaPeriod cpuManagerPolicy cpuManagerPolicyOptions cpuManagerReconcilePeriod
crashLoopBackOff defaultPodSysctls enableContentionProfiling enableControllerAttachDetach enableDebugFlagsHandler enableDebuggingHandlers
enableProfilingHandler enableServer enableSystemLogHandler enableSystemLogQuery enforceNodeAllocatable eventBurst eventRecordQPS
evictionHard evictionMaxPodGracePeriod evictionMinimumReclaim evictionPressureTransitionPeriod evictionSoft evictionSoftGracePeriod
failCgroupV1 failSwapOn featureGates fileCheckFrequency hairpinMode healthzBindAddress healthzPort httpCheckFrequency
imageGCHighThresholdPercent imageGCLowThresholdPercent imageMaximumGCAge imageMinimumGCAge imagePullCredentialsVerificationPolicy
imageServiceEndpoint iptablesDropBit iptablesMasqueradeBit kernelMemcgNotification kubeAPIBurst kubeAPIQPS kubeReserved kubeReservedCgroup
kubeletCgroups localStorageCapacityIsolation logging makeIPTablesUtilChains maxOpenFiles maxParallelImagePulls maxPods memoryManagerPolicy
memoryReservationPolicy memorySwap memoryThrottlingFactor mergeDefaultEvictionSettings nodeLeaseDurationSeconds nodeStatusMaxImages
nodeStatusReportFrequency nodeStatusUpdateFrequency oomScoreAdj podCIDR podLogsDir podPidsLimit podsPerCore port
preloadedImagesVerificationAllowlist protectKernelDefaults providerID qosReserved readOnlyPort registerNode registerWithTaints
registryBurst registryPullQPS reservedMemory reservedSystemCPUs resolvConf rotateCertificates runOnce runtimeRequestTimeout seccompDefault
serializeImagePulls serverTLSBootstrap showHiddenMetricsForVersion shutdownGracePeriod shutdownGracePeriodByPodPriority
shutdownGracePeriodCriticalPods singleProcessOOMKill staticPodPath staticPodURL staticPodURLHeader streamingConnectionIdleTimeout
syncFrequency systemCgroups systemReserved systemReservedCgroup tlsCertFile tlsCipherSuites tlsCurvePreferences tlsMinVersion
tlsPrivateKeyFile topologyManagerPolicy topologyManagerPolicyOptions topologyManagerScope tracing userNamespaces volumePluginDir
volumeStatsAggPeriod`)

// Spec holds the kubelet's settings in the machine configuration.
type Spec struct {
	Args        node.Args      // machine.kubelet.extraArgs
	ExtraConfig map[string]any // machine.kubelet.extraConfig
}

// validate returns the error of Talos for an unknown field in ExtraConfig.
func (s Spec) validate() error {
	for _, field := range slices.Sorted(maps.Keys(s.ExtraConfig)) {
		if !slices.Contains(configFields, field) {
			return fmt.Errorf("error creating kubelet configuration: error unmarshalling extra kubelet configuration: "+
				"strict decoding error: unknown field %q", field)
		}
	}
	return nil
}

// SetSpec passes new settings to the controller. If it rejects them, a running kubelet keeps its old settings, and a
// booting node gets no kubelet. A controller that has failed reads the settings only when it is restarted.
func (k *Kubelet) SetSpec(spec Spec) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.spec = spec
	if !k.isSpecRejected {
		k.reconcileSpec(firstControllerBackoff)
	}
}

// reconcileSpec applies k.spec, or retries after the backoff. The caller holds mu.
func (k *Kubelet) reconcileSpec(backoff time.Duration) {
	err := k.spec.validate()
	if k.isSpecRejected = err != nil; !k.isSpecRejected {
		k.applyArgs(k.spec.Args)
		return
	}
	log := k.Journal.ControllerLogger(specController)
	log.Error("controller failed", "error", err)
	log.Debug("restarting controller in " + backoff.String())
	time.AfterFunc(backoff, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		log.Debug("controller starting")
		k.reconcileSpec(min(backoff*3/2, maxControllerBackoff))
	})
}

// applyArgs restarts the kubelet in the background if its arguments have changed, or if it has been waiting for them.
// The caller holds mu.
func (k *Kubelet) applyArgs(args node.Args) {
	if k.awaitsSpec || (!args.Equal(k.args) && !k.firstStart.IsZero()) {
		go k.Restart(context.Background())
	}
	k.args, k.awaitsSpec = args, false
}
