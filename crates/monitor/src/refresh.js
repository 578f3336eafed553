// Replaces the content of a node's page every two seconds. If the node does not answer, the last content stays, under a notice.
"use strict";

async function refresh() {
  const notice = document.getElementById("silent");
  try {
    const response = await fetch(location.href, { signal: AbortSignal.timeout(5000) });
    if (!response.ok) throw new Error(response.statusText);
    const fresh = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("report");
    // Somebody who selects text wants to copy it.
    if (getSelection().isCollapsed) document.getElementById("report").innerHTML = fresh.innerHTML;
    notice.hidden = true;
  } catch {
    notice.hidden = false;
  }
  setTimeout(refresh, 2000);
}

setTimeout(refresh, 2000);
