"""The life of a release, with the library of Helm 4. kubectl looks at what it did."""
import json
import os
import pathlib
import subprocess

import helm_python as helm

CHART = pathlib.Path(__file__).parent / "chart"
WAIT = {"wait": "watcher", "timeout": 60}


def kubectl(*words, check=True):
    command = ["kubectl", "--namespace=shop", *words]
    return subprocess.run(command, check=check, stdout=subprocess.PIPE, text=True).stdout.strip()


def expect(spec, may_delete):
    widget = json.loads(kubectl("get", "widget/shop", "-ojson", "--show-managed-fields"))
    assert widget["spec"] == spec, widget
    assert widget["metadata"]["managedFields"][0]["operation"] == "Apply", widget
    ready = kubectl("get", "deployment/shop", "-ojsonpath={.status.readyReplicas}")
    assert ready == str(spec["size"]), ready
    account = "--as=system:serviceaccount:shop:shop"
    answer = kubectl("auth", "can-i", "delete", "widgets", account, check=False)
    assert answer.startswith(may_delete), answer


with helm.Config(kubeconfig_path=os.environ["KUBECONFIG"], namespace="shop") as cluster:
    cluster.install(CHART, "shop", namespace="shop", create_namespace=True, **WAIT)
    expect({"size": 1, "color": "red"}, "no")

    kubectl("patch", "widget/shop", "--type=merge", "-p", '{"spec": {"note": "mine"}}')
    values = {"size": 2, "color": "", "verbs": ["get", "delete"]}
    cluster.upgrade(CHART, "shop", values, namespace="shop", **WAIT)
    expect({"size": 2, "note": "mine"}, "yes")

    cluster.rollback("shop", **WAIT)
    expect({"size": 1, "color": "red", "note": "mine"}, "no")
    history = [release["status"] for release in cluster.history("shop")]
    assert history == ["superseded", "superseded", "deployed"], history

    cluster.uninstall("shop", **WAIT)
    left = kubectl("get", "widgets,roles,rolebindings,deployments,secrets", "-oname")
    assert left == "", left
print("done")
