# Create the two shared keys once, then apply the manifests:
#   kubectl create secret generic rollcall-keys --from-literal=auth.key=$(openssl rand -hex 32) \
#     --from-literal=cluster.key=$(openssl rand -hex 32)
#   kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - statefulset.yaml
  # Uncomment for a daily backup.
  # - backup.yaml
# Build the image with deploy/dist or deploy/Dockerfile, push it to your registry, and set newName.
images:
  - name: rollcall
    newTag: 0.7.0
