-- A script that writes from C.
SELECT public.c_delete('job', 1), public.c_insert('job', 100, 'of version 2');
