s/!m->change->stale && //
s/timestamp, theirs) > 0/timestamp, theirs) < 0/
s/base ? base : "0"/"0"/
s/method != MERGE_COUNTER || mine == NULL/true/
s/method == MERGE_GREATEST/method == MERGE_LEAST/
s/!same_text(in_mine, in_base) && //
s/(wins || same_text(value, in_base))/wins/
s/advance_timestamp(&row->deleted, change->timestamp);//
s/advance_timestamp(&row->written\[i\], change->timestamp)/row->written[i] = change->timestamp/
s/report_columns(m, kind, contested);//
s/merged = rules->validate(rules->arg, merged)//
s/merge_values_equal(rules, row->values, change->old_values)/false/
s/.lost = wins/.lost = !wins/
s/"update_deleted"/"insert_exists"/
