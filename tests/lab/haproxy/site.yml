services:
  proxy:
    image: haproxy:3.0
    command: haproxy -W -db -f /haproxy.cfg
    stop_signal: SIGUSR1 # finishes open requests
    configs: [{source: proxy, target: /haproxy.cfg}]
    secrets: [certificate]
    ports: [{published: 443, target: 8443, mode: host}] # host mode keeps the client's address
    deploy:
      mode: global
      endpoint_mode: dnsrr
      placement: {constraints: [node.role == manager]}
      update_config: {delay: 5s}
  app:
    image: busybox:1.37
    command: sh -c 'mkdir /www; echo hello >/www/index.html; exec httpd -f -p 8080 -h /www'
    stop_grace_period: 1s
    deploy: {replicas: 3, endpoint_mode: dnsrr}
configs:
  proxy: {file: haproxy.cfg}
secrets:
  certificate: {file: site.pem}
