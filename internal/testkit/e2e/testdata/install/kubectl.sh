# A substitute for the kubectl commands of the manual. It keeps each resource as a file or directory in $STATE, and the
# test starts and stops the pods accordingly.
kubectl() {
	case "$1 $2" in
	"create secret")
		mkdir "$STATE/secret-$4"
		if [[ -d $6 ]]; then cp "$6"/* "$STATE/secret-$4"; else cp "$6" "$STATE/secret-$4"; fi
		;;
	"create configmap") mkdir "$STATE/configmap-$3" && printf %s "${5#*=}" >"$STATE/configmap-$3/${5%%=*}" ;;
	"delete secret" | "delete configmap" | "delete pod") rm -r "$STATE/$2-$3" ;;
	"delete pvc") [[ -d $STATE/$3 ]] && touch "$STATE/$3.deleted" ;;
	"get secret") [[ $5 == 'jsonpath={.data.ca\.crt}' ]] && base64 "$STATE/secret-$3/ca.crt" ;;
	"apply -k") sed -n 's/^  replicas: //p' "$3/statefulset.yaml" >"$STATE/replicas" ;;
	"scale statefulset/cartwheel") echo "$4" >"$STATE/replicas" ;;
	"rollout status")
		for ((pod = 0; pod < $(<"$STATE/replicas"); pod++)); do
			curl -fsSk "https://$(<"$STATE/pod-cartwheel-$pod"):8098/readyz" || return
		done
		;;
	"port-forward pod/cartwheel-0") ;; # The commands run in this pod's network namespace.
	*) echo "the test does not know: kubectl $*" && return 1 ;;
	esac
}
