-- The status page: one document, nothing from elsewhere. It asks /cluster once a second.
-- Names and texts get into it as text nodes only.
CREATE FUNCTION quorum._status_page() RETURNS text LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp AS $page$SELECT $html$<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>pg_quorum</title>
<style>
:root { color-scheme: light dark; --text: #1d2733; --dim: #6b7888; --line: #d6dde5; --card: #fff; --back: #f2f5f8;
	--ok: #2f9e66; --warning: #d98a00; --critical: #d33c3c; --leader: #2f6fb7 }
@media (prefers-color-scheme: dark) { :root { --text: #e5eaf0; --dim: #93a1b1; --line: #35414e; --card: #1c242d; --back: #12181e; --leader: #5b9ce0 } }
* { box-sizing: border-box }
body { margin: 0; padding: 20px; font: 14px/1.45 system-ui, "DejaVu Sans", sans-serif; color: var(--text); background: var(--back) }
header { display: flex; align-items: baseline; gap: 12px; margin-bottom: 16px; flex-wrap: wrap }
h1 { font-size: 20px; margin: 0 } h2 { font-size: 13px; margin: 0 0 8px; color: var(--dim); font-weight: 600 }
main { display: grid; grid-template-columns: minmax(380px, 1.2fr) 1fr; gap: 16px } @media (max-width: 800px) { main { display: block } section { margin-bottom: 16px } }
section { background: var(--card); border: 1px solid var(--line); border-radius: 10px; padding: 14px }
.wide { grid-column: 1 / -1 } .dim { color: var(--dim) }
.badge { padding: 2px 10px; border-radius: 10px; color: #fff; font-weight: 600 }
.ok { background: var(--ok) } .warning { background: var(--warning) } .critical { background: var(--critical) }
.numbers { display: grid; grid-template-columns: repeat(3, 1fr); gap: 10px } .numbers b { display: block; font-size: 22px; font-variant-numeric: tabular-nums }
svg { display: block; width: 100% } svg text { fill: var(--text); text-anchor: middle; font-size: 13px } svg .small { font-size: 11px; fill: var(--dim) }
.link { stroke: var(--ok); stroke-width: 2; stroke-dasharray: 4 6 } .busy { animation: flow .6s linear infinite } @keyframes flow { to { stroke-dashoffset: -10 } }
.link.gone { stroke: var(--critical); stroke-dasharray: 2 7; opacity: .6 }
table { border-collapse: collapse; width: 100% } td, th { text-align: left; padding: 5px 10px 5px 0; border-top: 1px solid var(--line); vertical-align: top } th { color: var(--dim); font-weight: 600; border: 0 }
td.n { font-variant-numeric: tabular-nums } progress { width: 100% }
</style>
<header><h1>pg_quorum</h1><span id="state" class="badge">...</span><span id="summary" class="dim"></span></header>
<main>
<section><h2>Members</h2><svg id="ring" viewBox="0 0 460 310"></svg></section>
<section><h2>Now</h2><div class="numbers" id="numbers"></div>
<h2 style="margin-top:16px">Transactions a second, two minutes</h2><svg
	id="chart" viewBox="0 0 400 110" preserveAspectRatio="none" height="120"></svg>
<div id="joins"></div></section>
<section class="wide"><table id="members"></table></section>
<section class="wide"><h2>History</h2><table id="history"></table></section>
<section class="wide"><h2>Checks</h2><table id="health"></table></section>
</main>
<script>
'use strict';
const $ = id => document.getElementById(id), past = [], rates = [];
function put(parent, name, attributes, text) {
	const svg = parent.closest('svg') || name === 'svg';
	const e = svg ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
	for (const a in attributes) e.setAttribute(a, attributes[a]);
	if (text !== undefined) e.textContent = text;
	return parent.appendChild(e);
}
const bytes = n => { const u = ['B', 'kB', 'MB', 'GB', 'TB']; let i = 0; while (n >= 1024 && i < 4) { n /= 1024; i++ } return (i && n < 10 ? n.toFixed(1) : Math.round(n)) + ' ' + u[i] };
// a second's worth, over the last three or so: members report once a second, each at its own time
function rate(what, member) {
	const now = past[past.length - 1], then = past[Math.max(0, past.length - 4)];
	if (now === then) return 0;
	let sum = 0;
	for (const m of now.c.members) {
		const old = then.c.members.find(o => o.node_id === m.node_id);
		if (old && (!member || member === m.node_name)) sum += Math.max(0, (m[what] || 0) - (old[what] || 0));
	}
	return sum / (now.t - then.t) * 1000;
}
const writes = (c, m) => (m.node_name === c.writer ? ', writer' :
	m.node_name === c.successor ? ', successor' : '') + (m.is_drained ? ', drained' : '');
function stateOf(c, m) {
	const own = c.health.filter(h => h.node_name === m.node_name);
	return ['critical', 'warning'].find(s => own.some(h => h.state === s)) || 'ok';
}
function drawRing(c, busy) {
	const ring = $('ring'), n = c.members.length, at = {};
	ring.replaceChildren();
	const first = Math.max(0, c.members.findIndex(m => m.role === 'leader'));
	c.members.forEach((m, i) => {
		const angle = ((i - first) / n) * 2 * Math.PI - Math.PI / 2;
		at[m.node_name] = n === 1 ? [230, 130] : [230 + 150 * Math.cos(angle), (n === 3 ? 175 : 140) + (n === 3 ? 130 : 100) * Math.sin(angle)];
	});
	const leader = c.members.find(m => m.role === 'leader');
	for (const m of c.members) if (leader && m !== leader) {
		const [x1, y1] = at[leader.node_name], [x2, y2] = at[m.node_name];
		put(ring, 'line', {x1, y1, x2, y2, class: 'link' + (m.reachable ? busy ? ' busy' : '' : ' gone')});
	}
	for (const m of c.members) {
		const [x, y] = at[m.node_name], leads = m === leader, state = stateOf(c, m);
		put(ring, 'circle', {cx: x, cy: y, r: 34, fill: leads ? 'var(--leader)' : 'var(--card)', stroke: 'var(--' + state + ')', 'stroke-width': 4, opacity: m.reachable ? 1 : .55});
		put(ring, 'text', {x, y: y + 3, style: 'font-weight:600' + (leads ? ';fill:#fff' : '')}, m.node_name.slice(0, 9));
		if (m.reachable) put(ring, 'text', {x, y: y + 17, class: 'small', style: leads ? 'fill:#fff' : ''}, Math.round(rate('commits', m.node_name)) + '/s');
		put(ring, 'text', {x, y: y + 50, class: 'small'}, !m.reachable ? 'not reached' : m.stopped_reason ? 'stopped' :
			m.copy_phase ? 'joining' : (m.kind === 'data' || m.role === 'leader' ? m.role : m.kind) + writes(c, m) + (m.lag_seconds > 1 ? ', ' + m.lag_seconds.toFixed(1) + ' s behind' : ''));
	}
}
function drawChart() {
	const chart = $('chart'), top = Math.max(10, ...rates);
	chart.replaceChildren();
	const points = rates.map((r, i) => (400 - (rates.length - 1 - i) * 400 / 119) + ',' + (105 - 95 * r / top));
	if (points.length > 1) {
		put(chart, 'polygon', {points: points[0].split(',')[0] + ',105 ' + points.join(' ') + ' 400,105', fill: 'var(--leader)', opacity: .2});
		put(chart, 'polyline', {points: points.join(' '), fill: 'none', stroke: 'var(--leader)', 'stroke-width': 2});
	}
}
function table(id, head, rows) {
	const t = $(id), tr = put(t, 'tr');
	t.replaceChildren(tr);
	for (const h of head) put(tr, 'th', {}, h);
	for (const row of rows) {
		const line = put(t, 'tr');
		for (const cell of row) {
			const td = put(line, 'td', {class: 'n'});
			if (['ok', 'warning', 'critical'].includes(cell)) put(td, 'span', {class: 'badge ' + cell}, cell);
			else td.textContent = cell === null || cell === undefined ? '' : cell;
		}
	}
}
function draw(c) {
	const worst = ['critical', 'warning'].find(s => c.health.some(h => h.state === s)) || 'ok';
	const tps = rate('commits'), conflicts = rate('conflicts'), waits = Object.values(c.waits).reduce((a, b) => a + b, 0);
	$('state').textContent = worst; $('state').className = 'badge ' + worst;
	$('summary').textContent = (c.writers !== 'one' ? '' : c.writer ? c.writer + ' writes, ' : 'no writer, ') + (c.leader ? c.leader + ' leads in term ' + c.term : 'no leader') + ', entry ' + c.commit_index + ', as seen from ' + c.node_name;
	rates.push(tps); if (rates.length > 120) rates.shift();
	drawRing(c, tps > 0); drawChart();
	$('numbers').replaceChildren();
	const roles = c.writers !== 'one' ? [] : [[c.writer || 'none', 'writer'],
		[c.successor || 'none', 'successor'],
		[c.members.filter(m => m.reachable).length + ' of ' + c.members.length, 'members reached']];
	for (const [value, name] of [...roles, [Math.round(tps), 'transactions/s'],
		[conflicts.toFixed(conflicts && conflicts < 10 ? 1 : 0), 'conflicts/s'],
		[Math.max(0, ...c.members.filter(m => m.reachable).map(m => m.lag_seconds || 0)).toFixed(1) + ' s', 'largest lag'],
		[c.locks_held, 'locks held'], [c.locks_waiting, 'locks waited for'], [waits, 'sessions waiting here']]) {
		const d = put($('numbers'), 'div', {class: 'dim'}); const b = put(d, 'b', {style: 'color:var(--text)'}, value); d.append(name);
	}
	$('joins').replaceChildren();
	for (const m of c.members.filter(m => m.copy_phase)) {
		put($('joins'), 'p', {}, m.node_name + ' gets its tables (' + m.copy_phase + '): ' + bytes(m.copied_bytes) + ' of ' + bytes(m.copy_total));
		put($('joins'), 'progress', {max: Math.max(m.copy_total, 1), value: Math.min(m.copied_bytes, m.copy_total)});
	}
	table('members', ['Member', 'Role', 'Address', 'Applied', 'Lag', 'Disk free', 'Version', 'State'], c.members.map(m => [m.node_name, (m.reachable ? m.role + writes(c, m) : 'not reached') + (m.kind === 'data' ? '' : ' (' + m.kind + ')'), m.address, m.applied_index,
		m.lag_seconds === null ? '' : m.lag_seconds.toFixed(1) + ' s, ' + bytes(m.lag_bytes), m.disk_size ? bytes(m.disk_free) : '', m.version, m.reachable ? stateOf(c, m) : 'critical']));
	table('history', ['Time', 'Event', 'Member', 'What', 'Cause', 'Duration'], c.history.map(e => [
		new Date(e.started).toLocaleString('sv'), e.event, e.node_name, e.detail, e.cause,
		e.seconds === null ? '' : e.seconds.toFixed(1) + ' s']));
	const bad = c.health.filter(h => h.state !== 'ok');
	table('health', ['Check', 'Member', 'State', 'Detail', 'What to do'], bad.length ? bad.map(h => [h.check_name, h.node_name, h.state, h.detail, h.hint]) : [[c.health.length + ' checks', '', 'ok', '', '']]);
}
async function look() {
	try {
		const c = await (await fetch('cluster', {signal: AbortSignal.timeout(5000)})).json();
		past.push({t: Date.now(), c}); if (past.length > 4) past.shift();
		draw(c);
	} catch (e) {
		$('state').textContent = 'this member does not answer'; $('state').className = 'badge critical';
	}
	setTimeout(look, 1000);
}
look();
</script>
</html>
$html$$page$;
