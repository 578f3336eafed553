// Replaces a part of the page every two seconds. If the server does not answer, the last content stays, under a notice.
"use strict";

async function refresh() {
  const notice = document.getElementById("silent");
  const report = document.getElementById("report");
  try {
    const response = await fetch(location.href, { signal: AbortSignal.timeout(Number(report.dataset.timeout)) });
    if (!response.ok) throw new Error(response.statusText);
    const fresh = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("report");
    // Somebody who selects text wants to copy it.
    if (getSelection().isCollapsed) report.innerHTML = fresh.innerHTML;
    notice.hidden = true;
  } catch {
    notice.hidden = false;
  }
  setTimeout(refresh, 2000);
}

setTimeout(refresh, 2000);
