apiVersion: vipctl.dev/v1alpha1
vips:
    - 10.5.0.50
leaseTTL: 5s
nodes:
    cp-1:
        power:
            driver: redfish
            url: http://10.5.0.102
            username: admin
            passwordFile: /media/bmc-password
    cp-2:
        power:
            driver: redfish
            url: http://10.5.0.103
            username: admin
            passwordFile: /media/bmc-password
    cp-3:
        power:
            driver: redfish
            url: http://10.5.0.104
            username: admin
            passwordFile: /media/bmc-password
